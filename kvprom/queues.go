package kvprom

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
)

// Queue is a *kvqueue.Queue of any type.
type Queue interface {
	Name() string
	Stats(context.Context, *kv.Node) (kvqueue.Stats, error)
}

// queueTimeout bounds a scrape of all queues of a collector.
const queueTimeout = 4 * time.Second

// NewQueues returns a collector of job queues. Their figures are those of the whole cluster, so
// every host that registers it shows the same: aggregate them with max, not with sum.
//
// Each scrape asks the store, for four seconds at most, and counts the jobs. If that fails,
// hessonite_queue_up is 0 and the queue's other metrics are left out.
func NewQueues(n *kv.Node, queues ...Queue) prometheus.Collector {
	c := &queueCollector{node: n, queues: queues, Collector: Collector{
		descs: map[string]*prometheus.Desc{}}}
	for _, d := range QueueDefinitions() {
		c.descs[d.Name] = prometheus.NewDesc(d.Name, d.Help, d.Labels,
			prometheus.Labels{"node": n.Status().ID})
	}
	return c
}

type queueCollector struct {
	Collector // for its descriptions
	node      *kv.Node
	queues    []Queue
}

// QueueDefinitions returns all metrics of NewQueues. The slices belong to the caller.
func QueueDefinitions() []Definition {
	const topic, known = "Job queues", "if the queue could be read"
	return []Definition{
		{topic, "hessonite_queue_up", Gauge, []string{"queue"},
			"1 if this scrape could read the queue's statistics.", ""},
		{topic, "hessonite_queue_jobs", Gauge, []string{"queue", "state"},
			"Jobs that are due, scheduled, running or dead. Each count stops at 100,000.", known},
		{topic, "hessonite_queue_oldest_due_seconds", Gauge, []string{"queue"},
			"How long the oldest due job has been waiting since it became due.", known},
		{topic, "hessonite_queue_consumers", Gauge, []string{"queue"},
			"Running calls of the queue's method Work.", known},
		{topic, "hessonite_queue_failed_tries_total", Counter, []string{"queue"},
			"Tries (calls of the job handler) that ended with an error or a panic.", known},
		{topic, "hessonite_queue_lost_leases_total", Counter, []string{"queue"},
			"Tries during which the consumer lost its lease on the job.", known},
		{topic, "hessonite_queue_failing_jobs", Gauge, []string{"queue"},
			"Jobs that wait or run, and have had a failed try.", known},
		{topic, "hessonite_queue_overdue_jobs", Gauge, []string{"queue"},
			"Jobs whose handler still runs after the queue's Timeout.", known},
		{topic, "hessonite_queue_paused", Gauge, []string{"queue"},
			"1 if the queue is paused, so that its consumers take no jobs.", known},
	}
}

// Collect implements prometheus.Collector.
func (c *queueCollector) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), queueTimeout)
	defer cancel()
	var to []put
	for _, d := range QueueDefinitions() {
		to = append(to, c.to(ch, d))
	}
	up, jobs, oldest, consumers, failed, lost := to[0], to[1], to[2], to[3], to[4], to[5]
	failing, overdue, paused := to[6], to[7], to[8]
	for _, q := range c.queues {
		s, err := q.Stats(ctx, c.node)
		if up(bit(err == nil), q.Name()); err != nil {
			continue
		}
		for state, count := range map[string]int{"due": s.Due, "scheduled": s.Scheduled,
			"running": s.Running, "dead": s.Dead} {
			jobs(float64(count), q.Name(), state)
		}
		oldest(s.OldestDue.Seconds(), q.Name())
		consumers(float64(s.Consumers), q.Name())
		failed(float64(s.Failures), q.Name())
		lost(float64(s.Losses), q.Name())
		failing(float64(s.Failing), q.Name())
		overdue(float64(s.Overdue), q.Name())
		paused(bit(s.Paused), q.Name())
	}
}
