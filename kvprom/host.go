package kvprom

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hessonite/kv"
)

// NewHost returns a collector of nodes that come and go. Pass it the method Nodes of a kvhost.Host,
// and register none of those nodes with New. Each scrape calls nodes once.
func NewHost(nodes func() []*kv.Node, opts ...Option) prometheus.Collector {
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
	for _, n := range c.nodes() {
		New(n, c.opts...).Collect(ch)
	}
}
