package kvprom

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvqueue"
)

// Queue is a *kvqueue.Queue of any type.
type Queue interface {
	Name() string
	Stats(context.Context, *kv.Node) (kvqueue.Stats, error)
}

const (
	// queueTimeout bounds a scrape of all queues of a collector.
	queueTimeout = 4 * time.Second
	// findTimeout keeps a store that does not answer from holding up the metrics that tell why.
	findTimeout = time.Second
)

// queueCollectors tells which collectors were made for a node. A registry refuses two that describe
// or show the same metric, and programs register both New and NewQueues.
type queueCollectors struct {
	finding atomic.Bool // one of New describes the metrics of queues
	named   atomic.Bool // there is one of NewQueues
}

func queueCollectorsOf(n *kv.Node) *queueCollectors { return hook.Attached[queueCollectors](n) }

// NewQueues returns a collector of exactly these job queues. Most programs do not need it, because
// New and NewHost find all queues. Once NewQueues was called for a node, they leave queues to it.
//
// The figures are those of the whole cluster, so every host shows the same: aggregate them with
// max, not with sum. Each scrape asks the store, for four seconds at most, and counts the jobs. If
// that fails, hessonite_queue_up is 0 and the queue's other metrics are left out.
func NewQueues(n *kv.Node, queues ...Queue) prometheus.Collector {
	c := &queueCollector{node: n, queues: queues, Collector: Collector{
		descs: map[string]*prometheus.Desc{}, labels: prometheus.Labels{"node": n.Status().ID}}}
	c.define(QueueDefinitions())
	made := queueCollectorsOf(n)
	made.named.Store(true)
	c.described = made.finding.Load()
	return c
}

type queueCollector struct {
	Collector // for its descriptions
	node      *kv.Node
	queues    []Queue
	described bool // by the node's Collector
}

// Describe implements prometheus.Collector.
func (c *queueCollector) Describe(ch chan<- *prometheus.Desc) {
	if c.described { // a registry still needs a description to know this collector by
		ch <- prometheus.NewDesc("hessonite_named_queues", "Never shown.", nil, c.labels)
	} else {
		c.Collector.Describe(ch)
	}
}

// Collect implements prometheus.Collector.
func (c *queueCollector) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), queueTimeout)
	defer cancel()
	c.collectQueues(ctx, ch, c.node, c.queues)
}

// mayFindQueues reports whether a node should look for queues. The scan would make a store in
// memory keep a key index, so there only a node looks on which a consumer has run.
func mayFindQueues(n *kv.Node, s *kv.Status) bool {
	cheap := onDisk(s) && s.CanRead && s.Index.State == kv.IndexReady
	return (cheap || rawqueue.UseOf(n).Load()) && n.View().Unowned().IsEmpty()
}

// findQueues sends the metrics of all queues that it finds in time.
func (c *Collector) findQueues(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), queueTimeout)
	defer cancel()
	finding, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	var queues []Queue
	for name, err := range kvqueue.Names(c.queuesOf.Reader(finding)) {
		if err == nil {
			queues = append(queues, kvqueue.New[any](name, kvqueue.Options{}))
		}
	}
	c.collectQueues(ctx, ch, c.queuesOf, queues)
}

// QueueDefinitions returns the metrics of job queues. The slices belong to the caller.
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
			"Jobs whose handler still runs after the queue's Timeout, or else an hour.", known},
		{topic, "hessonite_queue_paused", Gauge, []string{"queue"},
			"1 if the queue is paused, so that its consumers take no jobs.", known},
		{topic, "hessonite_queue_held_schedules", Gauge, []string{"queue"},
			"Schedules that a process has declared within a day, and that none declares now.", known},
		{topic, "hessonite_queue_incompatible_jobs", Gauge, []string{"queue"},
			"Jobs that wait because no running consumer knows one of their fields.", known},
	}
}

func (c *Collector) collectQueues(
	ctx context.Context, ch chan<- prometheus.Metric, n *kv.Node, queues []Queue,
) {
	var to []put
	for _, d := range QueueDefinitions() {
		to = append(to, c.to(ch, d))
	}
	up := to[0]
	jobs := to[1]
	oldest := to[2]
	consumers := to[3]
	failed := to[4]
	lost := to[5]
	failing := to[6]
	overdue := to[7]
	paused := to[8]
	held := to[9]
	incompatible := to[10]
	for _, q := range queues {
		s, err := q.Stats(ctx, n)
		up(bit(err == nil), q.Name())
		if err != nil {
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
		held(float64(s.HeldSchedules), q.Name())
		incompatible(float64(s.Incompatible), q.Name())
	}
}
