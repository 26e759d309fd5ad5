package kvprom

import (
	"cmp"
	"slices"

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
	var first *Collector
	for _, n := range c.nodes() {
		one := New(n, c.opts...)
		one.collectNode(ch)
		first = cmp.Or(first, one)
	}
	if first != nil {
		first.collectVoters(ch) // the nodes of a host share its coordinator
	}
}
