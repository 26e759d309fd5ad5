package kvprom

import (
	"maps"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// Collector shows one node. It is safe for concurrent use. It works before the node is ready, and
// after it is closed.
type Collector struct {
	status   func() kv.Status
	view     func() cluster.View
	requests func() []kv.RequestStats
	voters   cluster.QuorumReporter      // nil: voters are not shown
	descs    map[string]*prometheus.Desc // by name
	labels   prometheus.Labels           // of all metrics
	node     *kv.Node                    // nil: migrations are not shown
	queuesOf *kv.Node                    // nil: queues are not shown
}

var _ prometheus.Collector = (*Collector)(nil)

// Option is an option of New.
type Option interface{ apply(*config) }

type config struct{ labels prometheus.Labels }

type withLabels prometheus.Labels

func (l withLabels) apply(c *config) { maps.Copy(c.labels, l) }

// WithLabels adds constant labels to every metric of the collector, such as the name of the
// cluster. All collectors of a registry need the same label names. The label node cannot be
// changed. If labels contains another name that the collector uses (state, queue, …), the
// registry refuses the collector.
func WithLabels(labels prometheus.Labels) Option { return withLabels(maps.Clone(labels)) }

// New returns a collector of a node's metrics, to be registered with a prometheus.Registerer. Use
// one collector per node and registry. A registry refuses a second one, like any duplicate.
//
// From now on the node counts its requests. The collector also shows the cluster's job queues,
// and the migrations of the tables that are prepared on the node.
func New(node *kv.Node, opts ...Option) *Collector {
	c := collectorOf(node, opts)
	if made := queueCollectorsOf(node); !made.named.Load() {
		made.finding.Store(true)
		c.showQueues(node)
	}
	return c
}

func collectorOf(node *kv.Node, opts []Option) *Collector {
	c := newCollector(node.Status, opts)
	c.node, c.view, c.requests = node, node.View, node.Requests
	c.define(MigrationDefinitions())
	c.voters, _ = node.Coordinator().(cluster.QuorumReporter)
	node.Requests()
	return c
}

func newCollector(status func() kv.Status, opts []Option) *Collector {
	conf := &config{labels: prometheus.Labels{}}
	for _, o := range opts {
		o.apply(conf)
	}
	conf.labels["node"] = status().ID
	c := &Collector{
		status:   status,
		view:     func() cluster.View { return cluster.View{} },
		requests: func() []kv.RequestStats { return nil },
		descs:    map[string]*prometheus.Desc{},
		labels:   conf.labels,
	}
	c.define(Definitions())
	return c
}

func (c *Collector) showQueues(node *kv.Node) {
	c.define(QueueDefinitions())
	c.queuesOf = node
}

func (c *Collector) define(metrics []Definition) {
	for _, d := range metrics {
		c.descs[d.Name] = prometheus.NewDesc(d.Name, d.Help, d.Labels, c.labels)
	}
}

// Describe implements prometheus.Collector. It sends the description of every metric that Collect
// may ever send.
func (c *Collector) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range c.descs {
		ch <- desc
	}
}

// Collect implements prometheus.Collector. It asks the voters, reads the job queues and the
// migrations, and waits five seconds at most.
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	s := c.collectNode(ch)
	var reading sync.WaitGroup
	defer reading.Wait()
	if c.node != nil && migrationsOf(c.node) != nil {
		reading.Go(func() { c.collectMigrations(ch) })
	}
	if n := c.queuesOf; n != nil && !queueCollectorsOf(n).named.Load() && mayFindQueues(n, s) {
		reading.Go(func() { c.findQueues(ch) })
	}
	c.collectVoters(ch)
}

// collectNode sends what the node knows without asking anybody, and returns its status.
func (c *Collector) collectNode(ch chan<- prometheus.Metric) *kv.Status {
	s := c.status()
	for _, f := range families {
		f.collect(&s, c.to(ch, f.Definition))
	}
	if v := c.view(); v.Placement.Copies != 0 {
		for _, f := range viewFamilies {
			c.to(ch, f.Definition)(f.value(v))
		}
	}
	c.collectRequests(ch)
	return &s
}

// to returns the function that sends the values of a gauge or a counter.
func (c *Collector) to(ch chan<- prometheus.Metric, d Definition) put {
	desc, t := c.descs[d.Name], d.Type.valueType()
	return func(value float64, labels ...string) {
		m, err := prometheus.NewConstMetric(desc, t, value, labels...)
		if err != nil {
			// The scrape fails and says why. The program goes on.
			m = prometheus.NewInvalidMetric(desc, err)
		}
		ch <- m
	}
}
