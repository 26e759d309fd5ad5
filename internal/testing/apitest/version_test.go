//go:build heavy

package apitest

import (
	"errors"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// A write that changes nothing has a version at which its state can be read again. That holds for a
// key without a trace, and for one that was deleted in the reign of another primary.
func TestVersionOfAWriteThatChangesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2)
		ctx := within(t, time.Hour)
		_, err := c.Node(0).AssignSlots(ctx, cluster.AllSlots())
		must(t, err)
		follow(t, c, 1, 0)
		must(t, c.Node(0).Set(ctx, []byte("a"), nil))
		must(t, c.Node(0).Delete(ctx, []byte("a")))
		must(t, c.Node(0).HandOver(ctx, kvtest.ID(1)))
		c.WaitState(0, replica.Following)
		inSync(t, c, 0)
		for _, key := range []string{"a", "none"} {
			v := kv.Version{}
			must(t, c.Node(1).Delete(ctx, []byte(key), kv.WriteVersion(&v)))
			for i := range 2 {
				if _, err := c.Node(i).Get(ctx, []byte(key), kv.AtLeast(v)); !errors.Is(err, kv.ErrNotFound) {
					t.Errorf("%s at %v, by node %d: %v", key, v, i+1, err)
				}
			}
		}
	})
}

// acceptsVersion checks the reads that take a version.
func acceptsVersion(t *testing.T, n *kv.Node, key []byte, from string, v kv.Version) {
	t.Helper()
	ctx := within(t, time.Minute)
	_, err := n.Get(ctx, key, kv.AtLeast(v))
	for _, failed := range n.Scan(ctx, key, kv.AtLeast(v)) {
		err = errors.Join(err, failed)
	}
	if err != nil || v.IsZero() {
		t.Errorf("version %q from %s, at %s: %v", v, from, n.Status().ID, err)
	}
}

func TestVersionsOfRestoredData(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx, k, old := within(t, time.Hour), []byte("k"), standalone(t)
		done, refused := kv.Once(kv.NewRequestID()), kv.Once(kv.NewRequestID())
		must(t, old.Set(ctx, k, nil, done))
		_ = old.Set(ctx, k, nil, refused, kv.IfAbsent())
		file, _ := backup(t, old, kv.Version{})
		c := newCluster(t, 2)
		p := c.Node(0)
		_, err := p.AssignSlots(ctx, restore(t, p, file).Slots, kv.Adopt())
		must(t, err)
		r := follow(t, c, 1, 0)

		it, err := p.Lookup(ctx, k)
		must(t, err)
		var repeated kv.Version
		must(t, p.Set(ctx, k, nil, done, kv.WriteVersion(&repeated)))
		conflict, ok := errors.AsType[*kv.ConflictError](p.Set(ctx, k, nil, refused, kv.IfAbsent()))
		if !ok {
			t.Fatal("the repeated write has no conflict")
		}
		for _, n := range []*kv.Node{p, r} {
			acceptsVersion(t, n, k, "Lookup", it.Version)
			acceptsVersion(t, n, k, "a repeated write", repeated)
			acceptsVersion(t, n, k, "a repeated conflict", conflict.Current)
		}
		must(t, p.HandOver(ctx, ""))
		acceptsVersion(t, r, k, "the former primary", it.Version)
		must(t, r.Set(ctx, k, nil, kv.IfVersion(it.Version)))
	})
}
