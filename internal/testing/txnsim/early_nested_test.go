//go:build heavy

package txnsim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

// In these tests a function reads a pointer early, and then follows it outside its transaction,
// while the primary's disk has not flushed either of the two.

const slowFlush = 20 * time.Millisecond

// unflushed is a group on disk whose primary can take long for a flush.
type unflushed struct {
	*kvtest.Cluster
	t       *testing.T
	ctx     context.Context
	slow    atomic.Bool
	flush   time.Duration // how long a slow one takes
	writers sync.WaitGroup
}

func onSlowDisk(t *testing.T, members int, f func(s *unflushed), opts ...kvtest.Option) {
	synctest.Test(t, func(t *testing.T) {
		s := &unflushed{t: t, ctx: testcluster.Within(t, time.Minute), flush: slowFlush}
		s.Cluster = withWorker(t, members, append(opts, kvtest.OnDisk(),
			kvtest.WithOptions(func(i int, o *kv.Options) {
				testcluster.SetCommit(o, func() error {
					if i == leader && s.slow.Load() {
						time.Sleep(s.flush)
					}
					return nil
				})
			}))...)
		defer s.writers.Wait()
		f(s)
	})
}

// write begins a transaction at the primary, and returns while that waits for its flush.
func (s *unflushed) write(f func(*kv.Tx) error) {
	s.writers.Wait()
	time.Sleep(slowFlush) // the copy learns the commit point
	s.slow.Store(true)
	s.writers.Go(func() {
		defer s.slow.Store(false)
		if err := s.Node(leader).Transact(s.ctx, f); err != nil {
			s.t.Error(err)
		}
	})
	synctest.Wait()
}

// afterEarlyRead calls f in a run that has read a key early.
func (s *unflushed) afterEarlyRead(n *kv.Node, key []byte, f func(*kv.Tx) error) error {
	began, before := time.Now(), earlyReads(n)
	return n.Transact(s.ctx, func(tx *kv.Tx) error {
		if _, err := tx.Get(key); err != nil {
			return err
		}
		if earlyReads(n) == before || time.Since(began) > 0 {
			return errors.New("the run has not read early")
		}
		return f(tx)
	})
}

type note struct {
	Tenant string
	ID     int
	Round  int // in which it was last written
}

// lastRound returns how a function finds out, outside its transaction, which round has last written.
// Each round adds a key and a record, and overwrites a value and the record of another tenant.
func lastRound(
	ctx context.Context, byID *kvtable.Index[note],
) map[string]func(*kv.Node, *kv.Tx) (int64, error) {
	value, list, tenant := []byte("value"), []byte("list/"), kvtable.Query{Prefix: kvtable.K("t")}
	scan := func(r kv.Reader) (count int64, err error) {
		for _, err = range r.Scan(list) {
			count++
		}
		return count, err
	}
	return map[string]func(*kv.Node, *kv.Tx) (int64, error){
		"Get":    func(n *kv.Node, _ *kv.Tx) (int64, error) { return number(n.Get(ctx, value)) },
		"Reader": func(n *kv.Node, _ *kv.Tx) (int64, error) { return number(n.Reader(ctx).Get(value)) },
		"Peek":   func(_ *kv.Node, tx *kv.Tx) (int64, error) { return number(tx.Peek().Get(value)) },
		"Linearizable": func(n *kv.Node, _ *kv.Tx) (int64, error) {
			return number(n.Get(ctx, value, kv.Linearizable()))
		},
		"GetMany": func(n *kv.Node, _ *kv.Tx) (int64, error) {
			items, err := n.GetMany(ctx, [][]byte{value})
			if err != nil {
				return 0, err
			}
			return number(items[0].Value, nil)
		},
		"Scan":          func(n *kv.Node, _ *kv.Tx) (int64, error) { return scan(n.Reader(ctx)) },
		"a Peek's Scan": func(_ *kv.Node, tx *kv.Tx) (int64, error) { return scan(tx.Peek()) },
		"Count": func(n *kv.Node, _ *kv.Tx) (int64, error) {
			count, err := n.Count(ctx, list)
			return int64(count), err
		},
		"an index in the cache": func(n *kv.Node, _ *kv.Tx) (int64, error) {
			count, err := byID.Count(n.Reader(ctx), tenant)
			return int64(count), err
		},
		"records in the cache": func(n *kv.Node, _ *kv.Tx) (int64, error) {
			page, err := byID.List(n.Reader(ctx), kvtable.Query{Prefix: kvtable.K("other")})
			if err != nil {
				return 0, err
			}
			return int64(page.Items[0].Round), nil
		},
	}
}

func TestOtherReadsKeepUpWithARun(t *testing.T) {
	testkit.Slow(t)
	for name, c := range map[string]struct{ members, node int }{
		"a lone primary": {1, leader}, "a copy": {3, near},
	} {
		t.Run(name, func(t *testing.T) {
			onSlowDisk(t, c.members, func(s *unflushed) { followPointers(s, s.Node(c.node)) })
		})
	}
}

func followPointers(s *unflushed, n *kv.Node) {
	notes := kvtable.New("notes", func(n note) kvtable.Key { return kvtable.K(n.Tenant, n.ID) },
		kvtable.Options[note]{Partitioned: true})
	byID := notes.Index("id", func(n note) kvtable.Key { return kvtable.K(n.Tenant, n.ID) })
	testcluster.Must(s.t, notes.Prepare(s.ctx, n))
	pointer, round := []byte("pointer"), 0
	write := func(tx *kv.Tx) error {
		tx.Set(pointer, nil)
		tx.Set([]byte("value"), fmt.Append(nil, round))
		tx.Set(fmt.Append(nil, "list/", round), nil)
		return errors.Join(notes.Put(tx, note{"other", 0, round}),
			notes.Put(tx, note{"t", round, round}))
	}
	for name, follow := range lastRound(s.ctx, byID) {
		for range 4 { // the first ones fill the cache
			s.writers.Wait()
			round++
			s.write(write)
			var found int64
			err := s.afterEarlyRead(n, pointer, func(tx *kv.Tx) (err error) {
				found, err = follow(n, tx)
				return err
			})
			if err != nil || found != int64(round) {
				s.t.Errorf("%s finds round %d, and the run has seen %d: %v", name, found, round, err)
			}
		}
	}
}

// The key of Unique points to a job. If its Put missed that job, it would put a second one.
func TestUniqueFindsAJobThatIsNotFlushed(t *testing.T) {
	testkit.Slow(t)
	onSlowDisk(t, 3, func(s *unflushed) {
		jobs := kvqueue.New[int]("jobs", kvqueue.Options{})
		for _, node := range []int{leader, near} {
			put := func(tx *kv.Tx) error { return jobs.Put(tx, node, kvqueue.Unique(fmt.Sprint(node))) }
			n := s.Node(node)
			s.write(put)
			before := earlyReads(n)
			if err := n.Transact(s.ctx, put); err != nil || earlyReads(n) == before {
				s.t.Errorf("node %d has not read early: %v", node, err)
			}
		}
		s.writers.Wait()
		if stats, err := jobs.Stats(s.ctx, s.Node(leader)); err != nil || stats.Due != 2 {
			s.t.Errorf("want a job for each of two keys, got %+v: %v", stats, err)
		}
	})
}

func TestReadWaitsOnlyForWhatARunMayHaveSeen(t *testing.T) {
	onSlowDisk(t, 1, func(s *unflushed) {
		n, head, tail := s.Node(leader), []byte("{q}1"), []byte("{q}9")
		for _, key := range [][]byte{head, []byte("{q}2"), tail} {
			testcluster.Must(s.t, n.Set(s.ctx, key, nil))
		}
		s.write(func(tx *kv.Tx) error { tx.Set(tail, []byte("new")); return nil })
		began := time.Now()
		_, err := n.Get(s.ctx, tail) // no run has read it yet
		testcluster.Must(s.t, errors.Join(err, s.afterEarlyRead(n, tail, func(*kv.Tx) error {
			_, err := n.Get(s.ctx, head)
			for _, failed := range n.Scan(s.ctx, []byte("{q}"), kv.Limit(1)) {
				err = errors.Join(err, failed)
			}
			if took := time.Since(began); took > 0 {
				s.t.Errorf("the reads have waited for %v", took)
			}
			return err
		})))
	})
}
