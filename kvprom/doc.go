// Package kvprom exposes the stats of a node as metrics for Prometheus:
//
//	prometheus.MustRegister(kvprom.New(node))
//
// It is a module of its own, so that only services that use Prometheus compile it.
//
// A [Collector] stores nothing. Each scrape takes one [kv.Node.Status] and one [kv.Node.Requests],
// asks the voters, and counts the jobs of each queue, up to 100,000 in each state. Apart from that,
// it costs the same however many entries the node holds. There is nothing to close, and no
// goroutine outlasts a scrape. A node that is closed is shown as closed, as long as its Collector
// is registered. All nodes of a process go into one registry. The label node tells them apart.
//
// # Names
//
// All names begin with hessonite_. Units are seconds, bytes and records. The one exception is the
// percentage of a sync. It is one of six metrics that have their names from Redis' INFO, as in
// [kv.Status.Info]: hessonite_master_sync_in_progress, _total_bytes, _read_bytes, _left_bytes,
// _perc and _last_io_seconds_ago. Names, types and labels are part of the module's compatibility
// promise, like functions.
//
// # What is left out
//
// A value that is not known, or means nothing at the moment, is left out. It is never shown as -1,
// or as a 0 that could be mistaken for a value. So a primary has no hessonite_link_up, and a
// replica has no hessonite_replicas. A sync whose size is not known yet has no
// hessonite_master_sync_total_bytes. [Definition.Only] says when a metric is shown. Flags and
// counters that always have a meaning are always shown.
//
// # Labels
//
// The label node is the node's ID. The labels op, state, phase, kind and outcome have a fixed set
// of values each. The labels replica and voter hold the IDs of those. The group is only in
// hessonite_group_info, whose value is 1. Join it where it is needed:
//
//	hessonite_can_write * on (job, instance, node) group_left (group, group_name) hessonite_group_info
//
// No label ever holds a key, a slot or the text of an error.
//
// [Definitions] lists all metrics. docs/reference/metrics.md is generated from it. A dashboard and alert
// rules are in examples/monitoring.
package kvprom

//go:generate go run ./gen -o ../docs/reference/metrics.md
