package kvprom

import (
	"maps"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// Collector shows one node. It is safe for concurrent use. It works before the node is ready, and
// after it is closed.
type Collector struct {
	status   func() kv.Status
	families []described
	view     func() cluster.View
	ofView   []*prometheus.Desc // for each of viewFamilies
}

var _ prometheus.Collector = (*Collector)(nil)

// described is a family with the description under which the registry knows it.
type described struct {
	*family
	desc *prometheus.Desc
}

// Option is an option of New.
type Option interface{ apply(*config) }

type config struct{ labels prometheus.Labels }

type withLabels prometheus.Labels

func (l withLabels) apply(c *config) { maps.Copy(c.labels, l) }

// WithLabels adds constant labels to every metric of the collector, such as the name of the
// cluster. All collectors of a registry need the same label names. The label node cannot be
// changed. If labels contains another name that the collector uses (state, replica, …), the
// registry refuses the collector.
func WithLabels(labels prometheus.Labels) Option { return withLabels(maps.Clone(labels)) }

// New returns a collector of a node's metrics, to be registered with a prometheus.Registerer. Use
// one collector per node and registry. A registry refuses a second one, like any duplicate.
func New(node *kv.Node, opts ...Option) *Collector {
	c := newCollector(node.Status, opts)
	c.view = node.View
	return c
}

func newCollector(status func() kv.Status, opts []Option) *Collector {
	conf := &config{labels: prometheus.Labels{}}
	for _, o := range opts {
		o.apply(conf)
	}
	conf.labels["node"] = status().ID
	c := &Collector{status: status, view: func() cluster.View { return cluster.View{} }}
	for _, f := range viewFamilies {
		c.ofView = append(c.ofView, prometheus.NewDesc(f.Name, f.Help, nil, conf.labels))
	}
	for i := range families {
		f := &families[i]
		c.families = append(c.families, described{f, prometheus.NewDesc(f.Name, f.Help, f.Labels, conf.labels)})
	}
	return c
}

// Describe implements prometheus.Collector. It sends the description of every metric that Collect
// may ever send.
func (c *Collector) Describe(ch chan<- *prometheus.Desc) {
	for _, f := range c.families {
		ch <- f.desc
	}
	for _, desc := range c.ofView {
		ch <- desc
	}
}

// Collect implements prometheus.Collector. All metrics come from one kv.Status and one view.
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	s := c.status()
	for _, f := range c.families {
		f.collect(&s, func(value float64, labels ...string) {
			ch <- metric(f.desc, f.valueType(), value, labels...)
		})
	}
	if v := c.view(); v.Placement.Copies != 0 {
		for i, f := range viewFamilies {
			ch <- metric(c.ofView[i], prometheus.GaugeValue, f.value(v))
		}
	}
}

func metric(
	desc *prometheus.Desc, t prometheus.ValueType, value float64, labels ...string,
) prometheus.Metric {
	m, err := prometheus.NewConstMetric(desc, t, value, labels...)
	if err != nil {
		// The scrape fails and says why. The program goes on.
		return prometheus.NewInvalidMetric(desc, err)
	}
	return m
}
