package kvprom

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

func TestQueues(t *testing.T) {
	n, err := kv.Open(t.Context(), kv.Options{ID: "a"})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	q := kvqueue.New[int]("mails", kvqueue.Options{})
	if err := n.Transact(t.Context(), func(tx *kv.Tx) error { return q.Put(tx, 1) }); err != nil {
		t.Fatal(err)
	}
	c := NewQueues(n, q)
	if err := testutil.CollectAndCompare(c, strings.NewReader(`
# HELP hessonite_queue_jobs Jobs that are due, scheduled, running or dead. Each count stops at 100,000.
# TYPE hessonite_queue_jobs gauge
hessonite_queue_jobs{node="a",queue="mails",state="dead"} 0
hessonite_queue_jobs{node="a",queue="mails",state="due"} 1
hessonite_queue_jobs{node="a",queue="mails",state="running"} 0
hessonite_queue_jobs{node="a",queue="mails",state="scheduled"} 0
`), "hessonite_queue_jobs"); err != nil {
		t.Error(err)
	}
	_ = n.Close()
	if up := testutil.ToFloat64(c); up != 0 { // it panics if there is any other metric
		t.Errorf("a queue that cannot be read is up: %v", up)
	}
}

// withQueues runs f on a node with two queues, of which one has had a consumer.
func withQueues(t *testing.T, f func(t *testing.T, n *kv.Node, mails Queue)) {
	kvtest.Bubble(t, func(t *testing.T) {
		n := kvtest.NewGroup(t, 1).Node(0)
		mails := kvqueue.New[int]("mails", kvqueue.Options{})
		err := n.Transact(t.Context(), func(tx *kv.Tx) error {
			mails.Pause(tx)
			return kvqueue.New[int]("exports", kvqueue.Options{}).Put(tx, 1)
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		_ = mails.Work(ctx, n, 1, func(context.Context, *kvqueue.Job[int]) error { return nil })
		f(t, n, mails)
	})
}

func TestQueuesAreFoundWithoutASetUp(t *testing.T) {
	withQueues(t, func(t *testing.T, n *kv.Node, _ Queue) {
		labels := WithLabels(prometheus.Labels{"cluster": "c"})
		for _, c := range []prometheus.Collector{New(n, labels),
			NewHost(func() []*kv.Node { return []*kv.Node{n} }, labels)} {
			if err := testutil.CollectAndCompare(c, strings.NewReader(`
# HELP hessonite_queue_paused 1 if the queue is paused, so that its consumers take no jobs.
# TYPE hessonite_queue_paused gauge
hessonite_queue_paused{cluster="c",node="n1",queue="exports"} 0
hessonite_queue_paused{cluster="c",node="n1",queue="mails"} 1
`), "hessonite_queue_paused"); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestNewQueuesStillWorksBesideTheOtherCollectors(t *testing.T) {
	for _, order := range []string{"node queues", "queues node", "host queues", "queues host"} {
		withQueues(t, func(t *testing.T, n *kv.Node, mails Queue) {
			r, made := prometheus.NewPedanticRegistry(), map[string]prometheus.Collector{}
			for kind := range strings.FieldsSeq(order) {
				switch kind {
				case "node":
					made[kind] = New(n)
				case "host":
					made[kind] = NewHost(func() []*kv.Node { return []*kv.Node{n} })
				default:
					made[kind] = NewQueues(n, mails)
				}
				r.MustRegister(made[kind])
			}
			got, err := testutil.GatherAndCount(r, "hessonite_queue_up")
			if got != 1 || err != nil {
				t.Errorf("%s: got %d queues and %v, want the named one", order, got, err)
			} else if !r.Unregister(made["queues"]) {
				t.Errorf("%s: got a collector that cannot be unregistered", order)
			}
		})
	}
}

func TestAScrapeBuildsNoKeyIndex(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		n := kvtest.NewGroup(t, 1).Node(0)
		testutil.CollectAndCount(New(n))
		if time.Sleep(time.Second); n.Status().Index.State != kv.IndexNone {
			t.Errorf("got the index %v", n.Status().Index.State)
		}
	})
}

func TestHeldSchedulesAreCounted(t *testing.T) {
	withQueues(t, func(t *testing.T, n *kv.Node, mails Queue) {
		q := kvqueue.New[int]("mails", kvqueue.Options{})
		if err := q.Repeat(t.Context(), n, "p", kvqueue.Schedule{Cron: "@daily"}, 0); err != nil {
			t.Fatal(err)
		}
		// The last process that declared the schedule has stopped an hour ago.
		left := `{"program":"shop","until":"` + n.Now().Add(-time.Hour).Format(time.RFC3339) + `"}`
		if err := n.Set(t.Context(), []byte("kvqueue/mails/h/p"), []byte(left)); err != nil {
			t.Fatal(err)
		}
		if err := testutil.CollectAndCompare(NewQueues(n, mails), strings.NewReader(`
# HELP hessonite_queue_held_schedules Schedules that a process has declared within a day, and that none declares now.
# TYPE hessonite_queue_held_schedules gauge
hessonite_queue_held_schedules{node="n1",queue="mails"} 1
`), "hessonite_queue_held_schedules"); err != nil {
			t.Error(err)
		}
	})
}
