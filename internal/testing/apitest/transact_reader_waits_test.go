//go:build heavy

package apitest

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

func scanned(r kv.Reader, prefix string, opts ...kv.ScanOption) (items []kv.Item, _ error) {
	for it, err := range r.Scan([]byte(prefix), opts...) {
		if items = append(items, it); err != nil {
			return nil, err
		}
	}
	return items, nil
}

// finds returns a call that fails unless read finds the values of want.
func finds(want string, read func() ([]kv.Item, error)) func() error {
	return func() error {
		items, err := read()
		if got := shown(items, nil); err == nil && got != want {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return err
	}
}

// readerReads are all the ways to read one key through a Reader.
func readerReads(r kv.Reader, key []byte, want string) []func() error {
	return []func() error{
		finds(want, func() ([]kv.Item, error) {
			it, err := r.Lookup(key)
			return []kv.Item{it}, err
		}),
		func() error {
			got, err := r.Get(key)
			if err == nil && string(got) != want {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return err
		},
		finds(want, func() ([]kv.Item, error) { return r.GetMany([][]byte{key}) }),
		finds(want, func() ([]kv.Item, error) { return scanned(r, string(key)) }),
		finds(want, func() ([]kv.Item, error) {
			return scanned(r, string(key), kv.InSlot(cluster.KeySlot(key)), kv.Reverse())
		}),
	}
}

// The home shows its part already, so a Reader must not miss the other part.
func TestAReaderWaitsForAnIntent(t *testing.T) {
	txSetup{}.run(t, func(t *testing.T, r *txRig) { readerWaits(t, r) })
}

func readerWaits(t *testing.T, r *txRig) {
	resolve := r.hold(aResolve, caller, primaryB)
	calls := []*txCall{r.transact(r.ctx, caller, r.addToBoth)}
	r.has(caller, "10 -")
	for _, node := range []int{primaryB, replicaB} {
		for _, read := range readerReads(r.Node(node).Reader(r.ctx), r.b, "10") {
			calls = append(calls, r.start(read))
		}
	}
	// A read that waits holds up no other read of its stream.
	other := r.Node(replicaB).Reader(r.ctx)
	r.start(func() error { return errorOf(other.Get(r.key(1, "other"))) }).
		ends(kv.ErrNotFound).after(0, 0)
	for _, c := range calls {
		c.waits()
	}
	resolve.release()
	for _, c := range calls {
		c.ends(nil).after(0, 100*time.Millisecond)
	}
	r.rests(0)
}

func TestAReaderWaitsOnlyWithinItsPage(t *testing.T) {
	for _, c := range []struct {
		name         string
		tag, reverse bool
	}{{"sorted", false, false}, {"sorted backwards", false, true},
		{"one slot", true, false}, {"one slot backwards", true, true}} {
		t.Run(c.name, func(t *testing.T) {
			txSetup{}.run(t, func(t *testing.T, r *txRig) { waitsWithinPage(r, c.tag, c.reverse) })
		})
	}
}

func waitsWithinPage(r *txRig, tag, reverse bool) {
	prefix, opts := "p/", []kv.ScanOption(nil)
	if tag {
		prefix = fmt.Sprintf("{%s}", r.b)
	}
	var keys [][]byte // in the order of the scan
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		if key := []byte(prefix + name); tag {
			keys = append(keys, key)
		} else {
			keys = append(keys, r.key(1, string(key)))
		}
	}
	if reverse {
		slices.Reverse(keys)
		opts = append(opts, kv.Reverse())
	}
	page := func(limit int, want string) *txCall {
		return r.start(finds(want, func() ([]kv.Item, error) {
			return scanned(r.Node(replicaB).Reader(r.ctx), prefix, append(opts, kv.Limit(limit))...)
		}))
	}
	for _, i := range []int{0, 1, 2, 4} {
		r.set(fmt.Sprint(i), keys[i])
	}
	first := r.prepare(func(tx *kv.Tx, _ int) error {
		tx.Set(r.a, nil)
		tx.Delete(keys[2])
		return nil
	})
	held := r.hold(aResolve, primaryA, primaryB)
	second := r.transact(r.ctx, primaryA, func(tx *kv.Tx, _ int) error {
		_, _ = tx.Get(r.key(0, "read")) // so that the second group is not the last agent
		tx.Set(r.key(0, "second"), nil)
		tx.Set(keys[3], []byte("3"))
		return nil
	})
	r.wantIntents(primaryB, 2)
	page(2, "0 1").ends(nil).after(0, 0)
	c := page(3, "0 1 3")
	c.waits()
	first.commit()
	c.waits() // without the deleted key, the page reaches the second intent
	held.release()
	second.ends(nil)
	c.ends(nil)
}

func TestAReaderDoesNotWaitForEver(t *testing.T) {
	const patience = 500 * time.Millisecond
	setup := txSetup{options: func(_ int, o *kv.Options) { o.Patience = patience }}
	setup.run(t, func(t *testing.T, r *txRig) {
		var v kv.Version
		must(t, r.Node(caller).Set(r.ctx, r.b, []byte("1"), kv.WriteVersion(&v)))
		r.hold(aCommit, caller, primaryA)
		r.transact(r.ctx, caller, r.addToBoth)
		r.wantIntents(primaryB, 1)
		var calls []*txCall
		for _, node := range []int{primaryB, replicaB} {
			n := r.Node(node)
			for _, o := range []kv.ReadScanOption{kv.Stale(time.Minute), kv.AtLeast(v)} {
				for _, read := range readerReads(n.Reader(r.ctx, o), r.b, "1") {
					r.start(read).ends(nil).after(0, 0)
				}
			}
			for _, read := range readerReads(n.Reader(context.Background()), r.b, "11") {
				calls = append(calls, r.start(read))
			}
		}
		for _, c := range calls {
			c.ends(kv.ErrNoOwner).after(patience, 3*patience)
		}
	})
}
