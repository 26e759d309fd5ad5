//go:build heavy

package kvtest_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

// BenchmarkCalls times the calls of kvtable and kvqueue, one at a time, on three hosts with disks.
// With 1 ms between the hosts, a call's time tells its round trips. Use -benchtime 50x.
func BenchmarkCalls(b *testing.B) {
	c := kvtest.NewHosts(b, 3, kvtest.OnDisk())
	primary, worker := c.Primary(nil), c.AddWorker()
	c.Ready(worker)
	callers := []struct {
		name string
		host int
	}{{"primary", primary}, {"other", (primary + 1) % 3}, {"worker", worker}}
	for _, trip := range []time.Duration{0, time.Millisecond} {
		for from := range c.Len() {
			for to := range from {
				c.SlowLink(from, to, trip/2)
				c.SlowLink(to, from, trip/2)
			}
		}
		for _, size := range []int{100, 20_000} {
			for _, caller := range callers {
				name := fmt.Sprintf("trip=%v/bytes=%d/%s", trip, size, caller.name)
				b.Run(name, func(b *testing.B) {
					s := newShop(b, c.Node(caller.host), size)
					s.timeTable(b)
					s.timeQueue(b)
				})
			}
		}
	}
}

type article struct {
	Shop, ID, Price int
	Text            string
}

// shop has a table and a queue of its own. Its first hundred articles are never deleted.
type shop struct {
	ctx      context.Context
	n        *kv.Node
	text     string
	lastID   int
	articles *kvtable.Table[article]
	byPrice  *kvtable.Index[article]
	byCode   *kvtable.Index[article]
	value    *kvtable.Sum[article]
	jobs     *kvqueue.Queue[article]
}

const firstArticles = 100

func newShop(b *testing.B, n *kv.Node, size int) *shop {
	k, name := kvtable.K, fmt.Sprint("shop", time.Now().UnixNano())
	s := &shop{ctx: b.Context(), n: n, text: strings.Repeat("x", size-40)}
	s.articles = kvtable.New(name, func(a article) kvtable.Key { return k(a.Shop, a.ID) },
		kvtable.Options[article]{Partitioned: true})
	s.byPrice = s.articles.Index("price", func(a article) kvtable.Key { return k(a.Shop, a.Price) })
	s.byCode = s.articles.Unique("code", func(a article) kvtable.Key { return k(a.Shop, -a.ID) })
	s.value = s.articles.Sum("value", func(a article) (kvtable.Key, int64) {
		return k(a.Shop), int64(a.Price)
	})
	s.jobs = kvqueue.New[article](name, kvqueue.Options{})
	err := errors.Join(s.articles.Prepare(s.ctx, n), s.load(1, firstArticles))
	if err != nil {
		b.Fatal(err)
	}
	return s
}

func (s *shop) next(shop int) article {
	s.lastID++
	return article{shop, s.lastID, s.lastID, s.text}
}

func (s *shop) load(shop, count int) error {
	_, err := s.articles.Load(s.ctx, s.n, func(yield func(article, error) bool) {
		for i := 0; i < count && yield(s.next(shop), nil); i++ {
		}
	})
	return err
}

// call times f, which gets the number of the call. before, if any, runs untimed for each.
func call(b *testing.B, name string, before, f func(i int) error) {
	b.Run(name, func(b *testing.B) {
		for i := 0; before != nil && i < b.N; i++ {
			if err := before(i); err != nil {
				b.Fatal(err)
			}
		}
		b.ResetTimer()
		for i := range b.N {
			if err := f(i); err != nil {
				b.Fatal(err)
			}
		}
	})
}

func (s *shop) inTx(f func(tx *kv.Tx, i int) error) func(int) error {
	return func(i int) error {
		return s.n.Transact(s.ctx, func(tx *kv.Tx) error { return f(tx, i) })
	}
}

func failure[T any](_ T, err error) error { return err }

// first20 reads up to 20 results.
func first20[T any](all iter.Seq2[T, error]) error {
	left := 20
	for _, err := range all {
		left--
		if err != nil || left == 0 {
			return err
		}
	}
	return nil
}

func (s *shop) timeTable(b *testing.B) {
	t, k, r := s.articles, kvtable.K, s.n.Reader(s.ctx)
	id := func(i int) kvtable.Key { return k(1, 1+i%firstArticles) }
	page := kvtable.Query{Prefix: k(1), Limit: 20}
	var ids []kvtable.Key
	for i := range 20 {
		ids = append(ids, id(i))
	}
	call(b, "Get", nil, func(i int) error { return failure(t.Get(r, id(i))) })
	call(b, "GetMany", nil, func(int) error { return failure(t.GetMany(r, ids...)) })
	call(b, "List", nil, func(int) error { return failure(t.List(r, page)) })
	call(b, "All", nil, func(int) error { return first20(t.All(r, kvtable.Query{Prefix: k(1)})) })
	call(b, "Count", nil, func(int) error {
		return failure(t.Count(r, kvtable.Query{Prefix: k(1)}))
	})
	call(b, "Where", nil, func(int) error {
		return failure(t.Where(func(a article) bool { return a.ID%2 == 0 }).List(r, page))
	})
	call(b, "In", nil, func(int) error {
		return failure(t.In(k(1), k(9)).List(r, kvtable.Query{Limit: 20}))
	})
	call(b, "Index.Get", nil, func(int) error { return failure(s.byCode.Get(r, k(1, -7))) })
	call(b, "Index.List", nil, func(int) error { return failure(s.byPrice.List(r, page)) })
	call(b, "Index.Count", nil, func(int) error {
		return failure(s.byPrice.Count(r, kvtable.Query{Prefix: k(1)}))
	})
	call(b, "Sum.Get", nil, func(int) error { return failure(s.value.Get(r, k(1))) })
	call(b, "Tx.List", nil, s.inTx(func(tx *kv.Tx, _ int) error {
		return failure(s.byPrice.List(tx, page))
	}))
	call(b, "Insert", nil, s.inTx(func(tx *kv.Tx, _ int) error { return t.Insert(tx, s.next(2)) }))
	call(b, "Put", nil, s.inTx(func(tx *kv.Tx, i int) error {
		return t.Put(tx, article{1, 1 + i%firstArticles, s.next(1).Price, s.text})
	}))
	call(b, "Update", nil, s.inTx(func(tx *kv.Tx, i int) error {
		return failure(t.Update(tx, id(i), func(a *article) error {
			a.Price++
			return nil
		}))
	}))
	call(b, "Delete", s.inTx(func(tx *kv.Tx, i int) error {
		return t.Put(tx, article{3, i, i, s.text})
	}), s.inTx(func(tx *kv.Tx, i int) error { return t.Delete(tx, k(3, i)) }))
	call(b, "Load", nil, func(int) error { return s.load(4, 20) })
	call(b, "DeleteAll", func(i int) error { return s.load(10+i, 20) }, func(i int) error {
		return failure(t.DeleteAll(s.ctx, s.n, kvtable.Query{Prefix: k(10 + i)}))
	})
	call(b, "Prepare", nil, func(int) error { return t.Prepare(s.ctx, s.n) })
}

func (s *shop) timeQueue(b *testing.B) {
	q, r, later := s.jobs, s.n.Reader(s.ctx), kvqueue.Delay(time.Hour)
	ids := map[int]string{}
	add := s.inTx(func(tx *kv.Tx, i int) error {
		added, err := q.Add(tx, s.next(1), later)
		ids[i] = added.ID
		return err
	})
	call(b, "Queue.Add", nil, add)
	call(b, "Queue.Put.Unique", nil, s.inTx(func(tx *kv.Tx, _ int) error {
		return q.Put(tx, s.next(1), later, kvqueue.Unique(fmt.Sprint(s.lastID)))
	}))
	call(b, "Queue.Put.Lane", nil, s.inTx(func(tx *kv.Tx, i int) error {
		return q.Put(tx, s.next(1), later, kvqueue.Lane(i%10))
	}))
	call(b, "Queue.Get", add, func(i int) error { return failure(q.Get(r, ids[i])) })
	call(b, "Queue.List", nil, func(int) error { return first20(q.List(r, kvqueue.Filter{})) })
	call(b, "Queue.Stats", nil, func(int) error { return failure(q.Stats(s.ctx, s.n)) })
	call(b, "Queue.Cancel", add, s.inTx(func(tx *kv.Tx, i int) error {
		return q.Cancel(tx, ids[i])
	}))
	call(b, "Queue.Repeat", nil, func(i int) error {
		return q.Repeat(s.ctx, s.n, fmt.Sprint(i), kvqueue.Schedule{Cron: "@yearly"}, s.next(1))
	})

	ctx, stop := context.WithCancel(s.ctx)
	ran, ended := make(chan struct{}, 1), make(chan struct{})
	go func() {
		defer close(ended)
		_ = q.Work(ctx, s.n, 1, func(context.Context, *kvqueue.Job[article]) error {
			ran <- struct{}{}
			return nil
		})
	}()
	put := s.inTx(func(tx *kv.Tx, _ int) error { return q.Put(tx, s.next(1)) })
	call(b, "Queue.Work", nil, func(i int) error { // from the put to the start
		err := put(i)
		if err == nil {
			<-ran
		}
		return err
	})
	stop()
	<-ended
}
