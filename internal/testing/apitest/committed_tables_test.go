//go:build heavy

package apitest

import (
	"context"
	"errors"
	"iter"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

type invoice struct {
	Tenant, ID string
	Cents      int64
}

// ledger has a table and a queue for each tenant, and one job in that.
type ledger struct {
	table   *kvtable.Table[invoice]
	byCents *kvtable.Index[invoice]
	total   *kvtable.Sum[invoice]
	queues  map[string]*kvqueue.Queue[int]
	jobs    map[string]string
}

func newLedger() *ledger {
	l := &ledger{queues: map[string]*kvqueue.Queue[int]{}, jobs: map[string]string{}}
	l.table = kvtable.New("invoices", func(v invoice) kvtable.Key { return kvtable.K(v.Tenant, v.ID) },
		kvtable.Options[invoice]{Partitioned: true})
	l.byCents = l.table.Index("cents", func(v invoice) kvtable.Key {
		return kvtable.K(v.Tenant, v.Cents)
	})
	l.total = l.table.Sum("total", func(v invoice) (kvtable.Key, int64) {
		return kvtable.K(v.Tenant), v.Cents
	})
	return l
}

func (l *ledger) open(tx *kv.Tx, tenant string) error {
	l.queues[tenant] = kvqueue.New[int](tenant, kvqueue.Options{})
	added, err := l.queues[tenant].Add(tx, 1)
	l.jobs[tenant] = added.ID
	return errors.Join(err, l.table.Put(tx, invoice{tenant, "1", 100}))
}

func (l *ledger) clear(tx *kv.Tx, tenant string) error {
	return errors.Join(l.queues[tenant].Cancel(tx, l.jobs[tenant]),
		l.table.Delete(tx, kvtable.K(tenant, "1")))
}

func firstError[T any](all iter.Seq2[T, error]) error {
	for _, err := range all {
		if err != nil {
			return err
		}
	}
	return nil
}

// reads returns the default ways to read a tenant's records and jobs.
func (l *ledger) reads(n *kv.Node, tenant string) map[string]func(context.Context) error {
	id := kvtable.K(tenant, "1")
	all := kvtable.Query{Prefix: kvtable.K(tenant)}
	q := l.queues[tenant]
	reads := map[string]func(context.Context) error{
		"Queue.Stats": func(ctx context.Context) error { return errorOf(q.Stats(ctx, n)) },
	}
	for name, read := range map[string]func(kv.Reader) error{
		"Table.Get":     func(r kv.Reader) error { return errorOf(l.table.Get(r, id)) },
		"Table.GetMany": func(r kv.Reader) error { return errorOf(l.table.GetMany(r, id)) },
		"Table.List":    func(r kv.Reader) error { return errorOf(l.table.List(r, all)) },
		"Table.Count":   func(r kv.Reader) error { return errorOf(l.table.Count(r, all)) },
		"Index.List":    func(r kv.Reader) error { return errorOf(l.byCents.List(r, all)) },
		"Index.Count":   func(r kv.Reader) error { return errorOf(l.byCents.Count(r, all)) },
		"Sum.Get":       func(r kv.Reader) error { return errorOf(l.total.Get(r, all.Prefix)) },
		"Queue.Get":     func(r kv.Reader) error { return errorOf(q.Get(r, l.jobs[tenant])) },
		"Queue.List":    func(r kv.Reader) error { return firstError(q.List(r, kvqueue.Filter{})) },
	} {
		reads[name] = func(ctx context.Context) error { return read(n.Reader(ctx)) }
	}
	return reads
}

// A replica hangs while one tenant's data changes. Wherever they begin, the reads of that tenant
// wait, and those of another do not.
func TestTablesAndJobsShowOnlyWhatIsCommitted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		worker := c.AddWorker()
		c.Settle()
		ctx := t.Context()
		l := newLedger()
		primary := c.Primary([]byte("busy"))
		p := c.Node(primary)
		must(t, l.table.Prepare(ctx, p))
		for _, tenant := range []string{"busy", "idle"} {
			must(t, p.Transact(ctx, func(tx *kv.Tx) error { return l.open(tx, tenant) }))
		}
		replica := (primary + 1) % 3
		hung := (primary + 2) % 3
		c.HangDisk(hung)
		var writer sync.WaitGroup
		defer writer.Wait()
		defer c.HealDisk(hung)
		writer.Go(func() {
			err := p.Transact(ctx, func(tx *kv.Tx) error {
				tx.Set([]byte("busy"), nil)
				return l.clear(tx, "busy")
			})
			if err != nil {
				t.Error(err)
			}
		})
		time.Sleep(time.Millisecond)
		for where, host := range map[string]int{"primary": primary, "replica": replica, "worker": worker} {
			n := c.Node(host)
			for tenant, want := range map[string]bool{"busy": true, "idle": false} {
				for _, reads := range []map[string]func(context.Context) error{
					l.reads(n, tenant), defaultReads(n, []byte(tenant)),
				} {
					for how, read := range reads {
						if readWaits(t, read) != want {
							t.Errorf("%s of the %s tenant at the %s waits: %v", how, tenant, where, !want)
						}
					}
				}
			}
		}
	})
}
