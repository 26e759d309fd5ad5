package kvprom

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hessonite/kv"
)

// Type is the type of a metric, as Prometheus names it.
type Type string

const (
	// Gauge goes up and down.
	Gauge Type = "gauge"
	// Counter only goes up, from 0 when the node is opened.
	Counter Type = "counter"
	// Histogram has the series _bucket, _sum and _count.
	Histogram Type = "histogram"
)

// Definition describes one metric.
type Definition struct {
	Topic  string   // heading of the metric in docs/reference/metrics.md
	Name   string   // with its prefix
	Type   Type     // Gauge, Counter or Histogram
	Labels []string // in addition to node, which all metrics have
	Help   string   // as in the exposition
	Only   string   // when the metric is shown; empty: always
}

// Definitions returns all metrics of a Collector but the QueueDefinitions and the
// MigrationDefinitions, ordered by topic. The
// slices belong to the caller.
func Definitions() []Definition {
	out := []Definition{requestsTotal, requestErrors, requestDuration}
	for _, f := range families {
		out = append(out, f.Definition)
	}
	for _, f := range voterFamilies {
		out = append(out, f.Definition)
	}
	for _, f := range viewFamilies {
		out = append(out, f.Definition)
	}
	for i := range out {
		out[i].Labels = slices.Clone(out[i].Labels)
	}
	return out
}

// put passes one value on, with the values of the definition's labels.
type put func(value float64, labels ...string)

// family is a definition, and the function that reads its values from a status.
type family struct {
	Definition
	collect func(s *kv.Status, put put)
}

func (t Type) valueType() prometheus.ValueType {
	if t == Counter {
		return prometheus.CounterValue
	}
	return prometheus.GaugeValue
}

// families are all families, in the order of the documentation.
var families = slices.Concat(stateFamilies, groupFamilies, linkFamilies, syncFamilies,
	replicaFamilies, healthFamilies, storeFamilies, indexFamilies, transactionFamilies,
	archiveFamilies, tlsFamilies)

// always, when and known return the collect function of a family that has one value.

func always(value func(s *kv.Status) float64) func(*kv.Status, put) {
	return func(s *kv.Status, put put) { put(value(s)) }
}

func when(shown func(s *kv.Status) bool, value func(s *kv.Status) float64) func(*kv.Status, put) {
	return func(s *kv.Status, put put) {
		if shown(s) {
			put(value(s))
		}
	}
}

// known is for values that are -1 while they are not known.
func known(shown func(s *kv.Status) bool, value func(s *kv.Status) float64) func(*kv.Status, put) {
	return when(func(s *kv.Status) bool { return shown(s) && value(s) >= 0 }, value)
}

// bit returns a boolean as Prometheus represents it.
func bit(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// timestamp returns a time as Prometheus represents it: in seconds since 1970.
func timestamp(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }
