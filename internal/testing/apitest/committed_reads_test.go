//go:build heavy

package apitest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

// defaultReads returns all default ways to read a key. The scans have it as their prefix.
func defaultReads(n *kv.Node, key []byte) map[string]func(context.Context) error {
	scan := func(opts ...kv.ScanOption) func(context.Context) error {
		return func(ctx context.Context) error {
			for _, err := range n.Scan(ctx, key, opts...) {
				if err != nil {
					return err
				}
			}
			return nil
		}
	}
	return map[string]func(context.Context) error{
		"Get":     func(ctx context.Context) error { return errorOf(n.Get(ctx, key)) },
		"Lookup":  func(ctx context.Context) error { return errorOf(n.Lookup(ctx, key)) },
		"GetMany": func(ctx context.Context) error { return errorOf(n.GetMany(ctx, [][]byte{key})) },
		"Count":   func(ctx context.Context) error { return errorOf(n.Count(ctx, key)) },
		"Scan":    scan(),
		"Reverse": scan(kv.Reverse(), kv.KeysOnly()),
		"Sorted":  scan(kv.Sorted()),
		"Reader":  func(ctx context.Context) error { return errorOf(n.Reader(ctx).Get(key)) },
		"Reader.GetMany": func(ctx context.Context) error {
			return errorOf(n.Reader(ctx).GetMany([][]byte{key}))
		},
		"Reader.Scan": func(ctx context.Context) error {
			return errorOf(scanned(n.Reader(ctx), string(key)))
		},
		"Peek": func(ctx context.Context) error {
			return n.Transact(ctx, func(tx *kv.Tx) error { return errorOf(tx.Peek().Get(key)) })
		},
		"a scan in a transaction": func(ctx context.Context) error {
			return n.ReadTransact(ctx, func(tx *kv.ReadTx) error {
				return errorOf(scanned(tx, string(key)))
			})
		},
	}
}

// readWaits reports whether a read is still under way after a millisecond.
func readWaits(t *testing.T, read func(context.Context) error) bool {
	t.Helper()
	err := read(within(t, time.Millisecond))
	waited := errors.Is(err, context.DeadlineExceeded)
	if errors.Is(err, kv.ErrUnconfirmed) || err != nil && !waited && !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("a read has failed: %v", err)
	}
	return waited
}

// While n3 hangs, a failover would drop what n1 and n2 have. No read may show that, and a read of
// other keys must not wait for it.
func TestDefaultReadsWaitOnlyForTheirKeys(t *testing.T) {
	for name, engine := range map[string][]kvtest.Option{"memory": nil, "disk": {kvtest.OnDisk()}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c, ctx := kvtest.NewGroup(t, 3, engine...), t.Context()
				p := c.Node(0)
				for _, key := range []string{"changed", "deleted", "kept"} {
					must(t, p.Set(ctx, []byte(key), []byte("old")))
				}
				must(t, p.Set(ctx, []byte("expired"), nil, kv.TTL(5*time.Millisecond)))
				c.Network.Stall("n1", "n3")
				must(t, p.Set(ctx, []byte("changed"), []byte("new"), kv.AckLocal()))
				must(t, p.Set(ctx, []byte("made"), []byte("new"), kv.AckLocal()))
				must(t, p.Delete(ctx, []byte("deleted"), kv.AckLocal()))
				time.Sleep(10 * time.Millisecond)
				for key, want := range map[string]bool{
					"changed": true, "made": true, "deleted": true, "expired": true,
					"kept": false, "never there": false,
				} {
					for i := range 2 {
						for how, read := range defaultReads(c.Node(i), []byte(key)) {
							if readWaits(t, read) != want {
								t.Errorf("%s of %q at node %d waits: %v", how, key, i, !want)
							}
						}
					}
				}
				v, err := p.Get(within(t, time.Millisecond), []byte("made"), kv.Stale(time.Hour))
				if err != nil || string(v) != "new" {
					t.Errorf("a stale read has returned %q, %v", v, err)
				}
				// The set goes on without n3, and that ends the wait.
				v, err = c.Node(1).Get(within(t, time.Minute), []byte("made"))
				if err != nil || string(v) != "new" {
					t.Errorf("a read with time has returned %q, %v", v, err)
				}
			})
		})
	}
}

// A page depends on the keys up to its end, and on no later one.
func TestPageDoesNotWaitForKeysBeyondIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := kvtest.NewGroup(t, 2), t.Context()
		p := c.Node(0)
		for _, prefix := range []string{"{one slot}", "all slots"} {
			for i := range 4 {
				must(t, p.Set(ctx, fmt.Append(nil, prefix, i), nil))
			}
		}
		c.Network.Stall("n1", "n2")
		for _, prefix := range []string{"{one slot}", "all slots"} {
			must(t, p.Delete(ctx, fmt.Append(nil, prefix, 3), kv.AckLocal()))
			first := func(opts ...kv.ScanOption) bool {
				return readWaits(t, func(ctx context.Context) error {
					return errorOf(scanned(p.Reader(ctx), prefix, append(opts, kv.Limit(1))...))
				})
			}
			if first() || !first(kv.Reverse()) {
				t.Errorf("in %s, only the page from the end should wait", prefix)
			}
		}
	})
}

// Forwarded reads that wait leave the primary's workers to those that need not.
func TestWaitingReadsKeepOutNoOthers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, busy := kvtest.NewGroup(t, 3), []byte("busy")
		c.Network.Stall("n1", "n3")
		must(t, c.Node(0).Set(t.Context(), busy, nil, kv.AckLocal()))
		var readers sync.WaitGroup
		defer readers.Wait()
		ctx := within(t, 10*time.Millisecond)
		for range 300 {
			readers.Go(func() { _, _ = c.Node(1).Get(ctx, busy) })
		}
		time.Sleep(time.Millisecond)
		if readWaits(t, defaultReads(c.Node(1), []byte("other"))["GetMany"]) {
			t.Error("a read of another key waits")
		}
	})
}
