package kvprom

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hessonite/kv"
)

var (
	requestsTotal = Definition{Topic: "Requests", Name: "hessonite_requests_total",
		Type: Counter, Labels: []string{"op"},
		Help: "Reads, writes and scans that were called on this node."}
	requestErrors = Definition{Topic: "Requests", Name: "hessonite_request_errors_total",
		Type: Counter, Labels: []string{"op", "kind"},
		Help: "Requests that ended with an error."}
	requestDuration = Definition{Topic: "Requests", Name: "hessonite_request_duration_seconds",
		Type: Histogram, Labels: []string{"op"},
		Help: "How long reads and writes took, including forwarding, retries and the wait for " +
			"replicas."}
)

func (c *Collector) collectRequests(ch chan<- prometheus.Metric) {
	for _, s := range c.requests() {
		c.to(ch, requestsTotal)(float64(s.Count), s.Op)
		for kind, count := range s.Errors {
			c.to(ch, requestErrors)(float64(count), s.Op, kind)
		}
		if s.Within != nil {
			ch <- histogram(c.descs[requestDuration.Name], s)
		}
	}
}

func histogram(desc *prometheus.Desc, s kv.RequestStats) prometheus.Metric {
	buckets := make(map[float64]uint64, len(s.Within))
	for bound, count := range s.Within {
		buckets[bound.Seconds()] = count
	}
	m, err := prometheus.NewConstHistogram(desc, s.Ended, s.Seconds, buckets, s.Op)
	if err != nil {
		return prometheus.NewInvalidMetric(desc, err)
	}
	return m
}
