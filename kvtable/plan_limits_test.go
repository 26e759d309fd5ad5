//go:build heavy

package kvtable

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/bulkread"
	"github.com/hessonite/kv/internal/table/query"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// verbatim stores a text as it is, so that large records are cheap.
type verbatim struct{}

func (verbatim) Encode(text string) ([]byte, error) { return []byte(text), nil }
func (verbatim) Decode(data []byte) (string, error) { return string(data), nil }

// library has documents whose IDs are their first two bytes: a shelf and a number.
type library struct {
	docs    *Table[string]
	byShelf *Index[string]
}

func newLibrary(t *testing.T, n *kv.Node) *library {
	l := &library{docs: New("docs", func(doc string) Key { return K(doc[:1], doc[1:2]) },
		Options[string]{Codec: verbatim{}})}
	l.byShelf = l.docs.Index("shelf", func(doc string) Key { return K(doc[:1]) })
	must(t, l.docs.Prepare(t.Context(), n))
	return l
}

func (l *library) fill(t *testing.T, n *kv.Node, shelf string, count, size int) {
	for i := range count {
		must(t, put(t, n, l.docs, shelf+string(rune('0'+i))+strings.Repeat("x", size)))
	}
}

func TestPageOfLargeRecordsIsRefused(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		const size = 900 << 10
		l, r, fits := newLibrary(t, n), n.Reader(t.Context()), query.MaxHeld/size
		l.fill(t, n, "a", fits+1, size)
		for _, sel := range []Selection[string]{l.docs.In(K("a")), l.byShelf.In(K("a"))} {
			page, err := sel.List(r, Query{Limit: 1000})
			is(t, err, kv.ErrTooLarge)
			if page.Items != nil || !strings.Contains(err.Error(), "Query.Limit, or use All") {
				t.Errorf("got %d records, and the error %q", len(page.Items), err)
			}
		}
		page, err := l.docs.List(r, Query{Limit: fits})
		if err != nil || len(page.Items) != fits {
			t.Errorf("a page that fits has %d records, and the error %v", len(page.Items), err)
		}
		count := 0
		for _, err := range l.docs.All(r, Query{}) {
			must(t, err)
			count++
		}
		if count != fits+1 {
			t.Errorf("All yields %d records, want %d", count, fits+1)
		}
	})
}

// The least budget has two places for large queries.
const gatePlaces, gatePatience = 2, 20 * time.Second

// atTheGate runs f with the shelf "a", whose page is a large query, and "b", whose page is not.
func atTheGate(t *testing.T, f func(t *testing.T, n *kv.Node, l *library)) {
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{MemoryBudget: 64 << 20, Patience: gatePatience})
		must(t, err)
		defer n.Close()
		l := newLibrary(t, n)
		l.fill(t, n, "a", 4, bulkread.SmallBytes/2)
		l.fill(t, n, "b", 4, 100)
		f(t, n, l)
	})
}

// slowly is the large query, and calls wait at its last record, when it has its place.
func (l *library) slowly(r kv.Reader, wait func()) error {
	filter := func(doc string) bool {
		if doc[1] == '3' {
			wait()
		}
		return true
	}
	page, err := l.byShelf.In(K("a")).Where(filter).List(r, Query{})
	if err == nil && len(page.Items) < 4 {
		return errors.New("the page is incomplete")
	}
	return err
}

// takePlaces returns when large queries have all places. They end when release is called.
func (l *library) takePlaces(t *testing.T, n *kv.Node) (release func()) {
	var queries sync.WaitGroup
	var inside atomic.Int32
	ended := make(chan struct{})
	for range gatePlaces {
		queries.Go(func() {
			err := l.slowly(n.Reader(t.Context()), func() {
				inside.Add(1)
				<-ended
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	synctest.Wait()
	if inside.Load() != gatePlaces {
		t.Errorf("only %d places were free", inside.Load())
	}
	return sync.OnceFunc(func() {
		close(ended)
		queries.Wait()
	})
}

func TestLargeQueriesTakeTurns(t *testing.T) {
	atTheGate(t, func(t *testing.T, n *kv.Node, l *library) {
		ctx := t.Context()
		slowly := func(r kv.Reader) error { return l.slowly(r, func() { time.Sleep(time.Second) }) }
		inTx := func(tx *kv.ReadTx) error { return slowly(tx) }
		for name, query := range map[string]func() error{
			"a Reader":      func() error { return slowly(n.Reader(ctx)) },
			"a transaction": func() error { return n.ReadTransact(ctx, inTx) },
			"a snapshot":    func() error { return n.Snapshot(ctx, nil, inTx) },
		} {
			var queries sync.WaitGroup
			began := time.Now()
			for range 3 * gatePlaces {
				queries.Go(func() {
					if err := query(); err != nil {
						t.Errorf("%s: %v", name, err)
					}
				})
			}
			queries.Wait()
			if took := time.Since(began).Round(time.Second); took != 3*time.Second {
				t.Errorf("through %s, the queries took %v, want three turns of a second", name, took)
			}
		}
	})
}

func TestWaitForAPlaceEnds(t *testing.T) {
	atTheGate(t, func(t *testing.T, n *kv.Node, l *library) {
		release := l.takePlaces(t, n)
		defer release()
		ends := func(ctx context.Context, after time.Duration, with ...error) {
			t.Helper()
			began := time.Now()
			err := l.slowly(n.Reader(ctx), func() {})
			for _, want := range with {
				is(t, err, want)
			}
			if took := time.Since(began); took != after {
				t.Errorf("%v came after %v, want %v", err, took, after)
			}
		}
		ends(t.Context(), gatePatience, kv.ErrOverloaded)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		ends(ctx, time.Minute, kv.ErrOverloaded, context.DeadlineExceeded)
		ctx, cancel = context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		ends(ctx, time.Second, context.Canceled)
		release()
		l.takePlaces(t, n)() // none is lost
	})
}

func TestOnlyLargeQueriesWait(t *testing.T) {
	testkit.Slow(t)
	atTheGate(t, func(t *testing.T, n *kv.Node, l *library) {
		r := n.Reader(t.Context())
		users := New("users", userID)
		must(t, users.Prepare(t.Context(), n))
		many := manyUsers(9000)
		for i := range many {
			many[i].ID += strings.Repeat("x", 100)
		}
		must(t, put(t, n, users, many...))
		defer l.takePlaces(t, n)()

		must(t, put(t, n, users, user{ID: "new"}))
		must(t, second(l.byShelf.In(K("b")).List(r, Query{})))
		must(t, second(users.Count(r, Query{})))
		must(t, second(kv.Collect(users.All(r, Query{})))) // it does little for each record

		byAge := users.Range(Key{}, Key{}, Key{}).SortBy(age)
		is(t, second(byAge.List(r, Query{})), kv.ErrOverloaded)
		is(t, second(kv.Collect(byAge.All(r, Query{}))), kv.ErrOverloaded)
		all := users.Range(Key{}, K("u"), Key{})
		is(t, second(all.And(all).Count(r, Query{})), kv.ErrOverloaded) // it holds only IDs
	})
}

func TestWaitingQueryHoldsNoSnapshot(t *testing.T) {
	atTheGate(t, func(t *testing.T, n *kv.Node, l *library) {
		release := l.takePlaces(t, n)
		defer release()
		var page Page[string]
		var query sync.WaitGroup
		sorted := l.byShelf.In(K("a")).SortBy(func(doc string) Key { return K(doc[:2]) })
		query.Go(func() { page, _ = sorted.List(n.Reader(t.Context()), Query{}) })
		synctest.Wait()
		must(t, put(t, n, l.docs, "a4"))
		release()
		query.Wait()
		if len(page.Items) != 5 {
			t.Errorf("got %d records, want those of the moment of its turn", len(page.Items))
		}
	})
}

func TestLoopAndPanicKeepNoPlace(t *testing.T) {
	atTheGate(t, func(t *testing.T, n *kv.Node, l *library) {
		r, count := n.Reader(t.Context()), 0
		for _, err := range l.byShelf.In(K("a")).All(r, Query{}) {
			must(t, err)
			l.takePlaces(t, n)()
			count++
		}
		if count != 4 {
			t.Errorf("the loop had %d records, want 4", count)
		}
		func() {
			defer func() { _ = recover() }()
			t.Errorf("got %v in place of a panic", l.slowly(r, func() { panic("in Where") }))
		}()
		l.takePlaces(t, n)()
	})
}
