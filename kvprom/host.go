package kvprom

import (
	"cmp"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hessonite/kv"
)

// NewHost returns a collector of nodes that come and go. Pass it the method Nodes of a kvhost.Host,
// and register none of those nodes with New. NewHost and each scrape call nodes once. A node counts
// its requests from the first such call that returns it.
func NewHost(nodes func() []*kv.Node, opts ...Option) prometheus.Collector {
	for _, n := range nodes() {
		n.Requests()
	}
	return &hostCollector{nodes, slices.Clone(opts)}
}

type hostCollector struct {
	nodes func() []*kv.Node
	opts  []Option
}

// Describe sends nothing, because the values of the label node are not known in advance.
func (*hostCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *hostCollector) Collect(ch chan<- prometheus.Metric) {
	var first, finder, migrating *Collector
	named := false
	for _, n := range c.nodes() {
		one := collectorOf(n, c.opts)
		if s := one.collectNode(ch); finder == nil && mayFindQueues(n, s) {
			finder = one
			one.showQueues(n)
		}
		if migrating == nil && migrationsOf(n) != nil {
			migrating = one
		}
		first, named = cmp.Or(first, one), named || queueCollectorsOf(n).named.Load()
	}
	var reading sync.WaitGroup
	defer reading.Wait()
	if migrating != nil {
		reading.Go(func() { migrating.collectMigrations(ch) })
	}
	if finder != nil && !named {
		reading.Go(func() { finder.findQueues(ch) })
	}
	if first != nil {
		first.collectVoters(ch) // the nodes of a host share its coordinator
	}
}
