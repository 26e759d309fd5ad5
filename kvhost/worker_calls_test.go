//go:build heavy

package kvhost

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvcache"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvlock"
)

// The calls expect seeded keys, and leave them as they are.
const seeded = 8

func seedKey(i int) []byte { return fmt.Append(nil, "seed/", i) }

func seed(ctx context.Context, n *kv.Node) (err error) {
	for i := range seeded {
		err = errors.Join(err, n.Set(ctx, seedKey(i), []byte("v")))
	}
	return err
}

// expect returns err, or else an error if the two values differ.
func expect[T comparable](got, want T, err error) error {
	if err == nil && got != want {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return err
}

func reads(o ...kv.ReadOption) func(context.Context, *Host) error {
	return func(ctx context.Context, h *Host) error {
		v, err := h.Node().Get(ctx, seedKey(1), o...)
		return expect(string(v), "v", err)
	}
}

func scans(o ...kv.ScanOption) func(context.Context, *Host) error {
	return func(ctx context.Context, h *Host) error {
		count := 0
		for _, err := range h.Node().Scan(ctx, []byte("seed/"), o...) {
			if count++; err != nil {
				return err
			}
		}
		return expect(count, seeded, nil)
	}
}

func readsAll(tx *kv.ReadTx) (err error) {
	for i := range seeded {
		v, getErr := tx.Get(seedKey(i))
		err = errors.Join(err, expect(string(v), "v", getErr))
	}
	return err
}

type discard struct{ io.Writer }

func (discard) Close() error { return nil }

// everyCall has each kind of call that a worker must answer.
var everyCall = map[string]func(context.Context, *Host) error{
	"Get": reads(), "Linearizable": reads(kv.Linearizable()), "Stale": reads(kv.Stale(time.Second)),
	"Scan": scans(), "Sorted": scans(kv.Sorted()),
	"AtLeast": func(ctx context.Context, h *Host) error {
		var v kv.Version
		err := h.Node().Set(ctx, seedKey(1), []byte("v"), kv.WriteVersion(&v))
		return errors.Join(err, reads(kv.AtLeast(v))(ctx, h))
	},
	"GetMany": func(ctx context.Context, h *Host) error {
		items, err := h.Node().GetMany(ctx, [][]byte{seedKey(0), seedKey(1), seedKey(2)})
		return expect(len(items) == 3 && items[2].Exists(), true, err)
	},
	"Count": func(ctx context.Context, h *Host) error {
		count, err := h.Node().Count(ctx, []byte("seed/"))
		return expect(count, seeded, err)
	},
	"Once": func(ctx context.Context, h *Host) error {
		once := kv.Once(kv.NewRequestID())
		first, err := h.Node().Add(ctx, []byte("once"), 1, once)
		second, again := h.Node().Add(ctx, []byte("once"), 1, once)
		return expect(second, first, errors.Join(err, again))
	},
	"Update": func(ctx context.Context, h *Host) error {
		_, err := h.Node().Update(ctx, seedKey(2), func(it kv.Item, b *kv.Batch) error {
			b.Set(it.Key, it.Value)
			return expect(string(it.Value), "v", nil)
		})
		return err
	},
	"DeletePrefix": func(ctx context.Context, h *Host) error {
		_, err := h.Node().DeletePrefix(ctx, []byte("once"))
		return err
	},
	"Transact": func(ctx context.Context, h *Host) error {
		return h.Node().Transact(ctx, func(tx *kv.Tx) error {
			err := readsAll(&tx.ReadTx)
			for i := range seeded {
				tx.Set(seedKey(i), []byte("v"))
			}
			return err
		})
	},
	"Snapshot": func(ctx context.Context, h *Host) error {
		return h.Node().Snapshot(ctx, []byte("seed/"), readsAll)
	},
	"Watch": func(ctx context.Context, h *Host) error {
		from, err := h.Node().Position(ctx)
		if err = errors.Join(err, h.Node().Set(ctx, []byte("w"), []byte(h.cfg.ID))); err != nil {
			return err
		}
		for e, err := range h.Node().Watch(ctx, []byte("w"), from) {
			return expect(string(e.Value), h.cfg.ID, err)
		}
		return errors.New("no event")
	},
	"Follow": func(ctx context.Context, h *Host) error {
		keys := map[string]bool{}
		for e, err := range h.Node().Follow(ctx, []byte("seed/")) {
			if err != nil || e.Complete {
				return expect(len(keys), seeded, err)
			} else if e.Key != nil {
				keys[string(e.Key)] = true
			}
		}
		return errors.New("not complete")
	},
	"kvlock": func(ctx context.Context, h *Host) error {
		l, err := kvlock.Acquire(ctx, h.Node(), "lock", time.Minute)
		if err != nil {
			return err
		}
		return l.Release(ctx)
	},
	"kvcache": func(ctx context.Context, h *Host) error {
		c, err := kvcache.New(h.Node(), kvcache.Options[int]{Prefix: "cache/", TTL: time.Hour})
		if err != nil {
			return err
		}
		v, err := c.Get(ctx, "k", func(context.Context) (int, error) { return 7, nil })
		return errors.Join(expect(v, 7, err), c.Close())
	},
	"Backup": func(ctx context.Context, h *Host) error {
		var file bytes.Buffer
		_, err := h.Node().Backup(ctx, &file, kv.Version{})
		if groups := h.Node().View().GroupIDs(); len(groups) > 1 {
			if !errors.Is(err, kv.ErrCrossGroup) {
				return fmt.Errorf("of several groups: %v", err)
			}
			_, err = h.Node().BackupGroup(ctx, &file, groups[0], kv.Version{})
		}
		return expect(file.Len() > 0, true, err)
	},
	"BackupCluster": func(ctx context.Context, h *Host) error {
		create := func(cluster.GroupID) (io.WriteCloser, error) { return discard{io.Discard}, nil }
		saved, err := h.Node().BackupCluster(ctx, nil, create)
		return expect(len(saved), len(h.Node().View().Groups), err)
	},
	"Ready": func(ctx context.Context, h *Host) error {
		err := errors.Join(h.Node().Ready(ctx), h.Ready(ctx))
		return expect(probe(h, "/readyz"), http.StatusOK, err)
	},
	"Status": func(ctx context.Context, h *Host) error {
		r, err := kvhttp.Survey(ctx, h.Node())
		for _, n := range r.Nodes {
			err = expect(n.ID == h.cfg.ID, false, err)
		}
		return expect(r.Serving && h.Status().Nodes[0].Worker, true, err)
	},
}
