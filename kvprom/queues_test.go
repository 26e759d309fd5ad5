package kvprom

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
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
