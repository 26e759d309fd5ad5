//go:build heavy

package apitest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/table/bulkread"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// Each test of this file has one rule of reads, and shows that package bulkread keeps it although
// the cache has all that is asked for.

// bulkReads are the ways to read a prefix, as a text. The last two read its key "a".
var bulkReads = map[string]func(r kv.Reader, prefix string) (string, error){
	"Keys": func(r kv.Reader, prefix string) (text string, _ error) {
		rg := &bulkread.Range{Prefix: []byte(prefix), Cut: len(prefix), Limit: 10}
		err := bulkread.Keys(r, []*bulkread.Range{rg}, new(int))
		for i := range rg.Keys.Len() {
			text += string(rg.Keys.At(i))
		}
		return text, err
	},
	"Count": func(r kv.Reader, prefix string) (string, error) {
		count, err := bulkread.Count(r, bulkread.Range{Prefix: []byte(prefix)})
		return fmt.Sprint(count), err
	},
	"Values": func(r kv.Reader, prefix string) (string, error) {
		text, _, err := valueOfA(r, prefix)
		return text, err
	},
	"AllExist": func(r kv.Reader, prefix string) (string, error) {
		if bulkread.AllExist(r, 1, keyUnder(prefix)) {
			return "true", nil
		}
		text, _, err := valueOfA(r, prefix)
		return fmt.Sprint(text != ""), err
	},
}

// What bulkReads return after setTwo, and for an empty prefix.
var (
	bulkFindsBoth = map[string]string{"Keys": "ab", "Count": "2", "Values": "2", "AllExist": "true"}
	bulkFindsNone = map[string]string{"Keys": "", "Count": "0", "Values": "", "AllExist": "false"}
)

func setTwo(prefix string, opts ...kv.WriteOption) func(*kv.Tx) error {
	return func(tx *kv.Tx) error {
		tx.Set([]byte(prefix+"a"), []byte("2"), opts...)
		tx.Set([]byte(prefix+"b"), []byte("2"), opts...)
		return nil
	}
}

func keyUnder(prefix string) func([]byte, int) []byte {
	return func(dst []byte, _ int) []byte { return append(dst, prefix+"a"...) }
}

func valueOfA(r kv.Reader, prefix string) (text string, cached int, err error) {
	cached, _, err = bulkread.Values(r, 1, keyUnder(prefix),
		func(_ int, value []byte, _ int64) bool {
			text = string(value)
			return true
		})
	return text, cached, err
}

// cachePrefix makes the cache of the primary n know a prefix, and then sets its key "a".
func cachePrefix(t *testing.T, n *kv.Node, prefix string) {
	t.Helper()
	must(t, errorOf(bulkReads["Keys"](n.Reader(t.Context()), prefix)))
	must(t, n.Set(t.Context(), []byte(prefix+"a"), []byte("1")))
	if _, cached, err := valueOfA(n.Reader(t.Context()), prefix); cached != 1 {
		t.Fatalf("the value does not come from the cache: %v", err)
	}
}

func wantBulkReads(t *testing.T, r kv.Reader, prefix string, want map[string]string) {
	t.Helper()
	for how, read := range bulkReads {
		if got, err := read(r, prefix); err != nil || got != want[how] {
			t.Errorf("%s of %s returns %q, %v; want %q", how, prefix, got, err, want[how])
		}
	}
}

// While n2 hangs, a failover would drop what n1 has.
func TestBulkReadsWaitForTheCommit(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T) {
		c, ctx := kvtest.NewGroup(t, 2, kvtest.OnDisk()), t.Context()
		p := c.Node(0)
		waits := map[string]bool{"{made}": true, "{changed}": true, "{deleted}": true,
			"{expired}": true, "{kept}": false}
		for prefix := range waits {
			cachePrefix(t, p, prefix)
		}
		must(t, p.Set(ctx, []byte("{expired}a"), nil, kv.TTL(5*time.Millisecond)))
		c.Network.Stall("n1", "n2")
		must(t, p.Set(ctx, []byte("{made}b"), nil, kv.AckLocal()))
		must(t, p.Set(ctx, []byte("{changed}a"), nil, kv.AckLocal()))
		must(t, p.Delete(ctx, []byte("{deleted}a"), kv.AckLocal()))
		time.Sleep(10 * time.Millisecond)
		for prefix := range waits {
			for how, read := range bulkReads {
				want := waits[prefix] && (prefix != "{made}" || how == "Keys" || how == "Count")
				if readWaits(t, func(ctx context.Context) error {
					return errorOf(read(p.Reader(ctx), prefix))
				}) != want {
					t.Errorf("%s of %s waits: %v", how, prefix, !want)
				}
			}
		}
	})
}

// The reads come before the node's own sweep has deleted the entry.
func TestBulkReadsShowNothingThatHasExpired(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T) {
		p := kvtest.NewGroup(t, 1, kvtest.OnDisk()).Node(0)
		r := p.Reader(t.Context())
		for how, read := range bulkReads {
			prefix := "{" + how + "}"
			cachePrefix(t, p, prefix)
			must(t, p.Transact(t.Context(), setTwo(prefix, kv.TTL(2*time.Millisecond))))
			wantBulkReads(t, r, prefix, bulkFindsBoth)
			time.Sleep(3 * time.Millisecond)
			if got, err := read(r, prefix); err != nil || got != bulkFindsNone[how] {
				t.Errorf("%s returns %q, %v", how, got, err)
			}
		}
	})
}

// The home shows its part of a transaction already, so no read may miss the other part.
func TestBulkReadsWaitForAnIntent(t *testing.T) {
	testkit.Slow(t)
	txSetup{disk: true}.run(t, func(t *testing.T, r *txRig) {
		n, prefix := r.Node(primaryB), fmt.Sprintf("{%s}", r.b)
		cachePrefix(t, n, prefix)
		cachePrefix(t, n, prefix+"other/")
		resolve := r.hold(aResolve, caller, primaryB)
		calls := []*txCall{r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
			tx.Set(r.a, []byte("home"))
			return setTwo(prefix + "other/")(tx)
		})}
		r.has(caller, "home", r.a)
		for how, read := range bulkReads {
			calls = append(calls, r.start(func() error {
				got, err := read(n.Reader(r.ctx), prefix+"other/")
				if err == nil && got != bulkFindsBoth[how] {
					err = fmt.Errorf("%s returns %q", how, got)
				}
				return err
			}))
		}
		if got, _, err := valueOfA(n.Reader(r.ctx), prefix); got != "1" {
			t.Errorf("other keys hold %q, %v", got, err)
		}
		for _, c := range calls {
			c.waits()
		}
		resolve.release()
		for _, c := range calls {
			c.ends(nil)
		}
	})
}

// pausingEngine lets something happen after its next read of the cache.
type pausingEngine struct {
	*badger.Engine
	then func()
}

func (e *pausingEngine) pause() {
	if f := e.then; f != nil {
		e.then = nil
		f()
	}
}

func (e *pausingEngine) AppendKeys(to *storage.List, q storage.Query, cut int, now int64) bool {
	defer e.pause()
	return e.Engine.AppendKeys(to, q, cut, now)
}

func (e *pausingEngine) AppendValues(
	to *storage.List, keys []storage.Key, now int64,
) (cluster.LSN, int) {
	defer e.pause()
	return e.Engine.AppendValues(to, keys, now)
}

func (e *pausingEngine) Tally(q storage.TallyQuery) (storage.Tally, error) {
	defer e.pause()
	return e.Engine.Tally(q)
}

// A primary is stopped within a read, for longer than its lease, and another node takes over. When
// it continues, it has had no time to notice that. It must drop what it has found.
func TestBulkReadsCheckTheLeaseAfterwards(t *testing.T) {
	testkit.Slow(t)
	for how := range bulkReads {
		t.Run(how, func(t *testing.T) {
			bubble(t, func(t *testing.T) { bulkReadIsPaused(t, how) })
		})
	}
}

func bulkReadIsPaused(t *testing.T, how string) {
	stopped, engine := clock.NewSkewed(clock.New(), 1), new(pausingEngine)
	c := kvtest.NewGroup(t, 2, kvtest.OnDisk(),
		kvtest.WithCoordinator(cluster.WithAutoFailover(true)),
		kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 0 {
				testcluster.SetClock(o, stopped)
				testcluster.Hooks(o).Hosted = false
				testcluster.Hooks(o).Engine = func(e storage.Engine) storage.Engine {
					engine.Engine = e.(*badger.Engine)
					return engine
				}
			}
		}))
	cachePrefix(t, c.Node(0), "{t}")
	engine.then = func() {
		stopped.Freeze()
		c.CutCoordinator(0, true)
		c.Network.Partition("n1", "n2")
		c.Network.Partition("n2", "n1")
		c.WaitState(1, replica.Primary)
		must(t, c.Node(1).Transact(t.Context(), setTwo("{t}")))
		c.Network.Heal()
		stopped.SetRate(1)
		stopped.Jump(time.Hour)
		c.CutCoordinator(0, false)
	}
	got, err := bulkReads[how](c.Node(0).Reader(within(t, time.Hour)), "{t}")
	if err != nil || got != bulkFindsBoth[how] {
		t.Errorf("the read returns %q, %v; want %q", got, err, bulkFindsBoth[how])
	}
}
