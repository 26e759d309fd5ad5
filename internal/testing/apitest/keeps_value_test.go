//go:build heavy

package apitest

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// Expire and Persist write the value that a key holds once more. A batch of them may be more than
// one transaction of Badger takes.
func TestExpireOfManyValuesOnDisk(t *testing.T) {
	ctx := within(t, time.Minute)
	n, err := kv.Open(ctx, kv.Options{Dir: t.TempDir(), Sync: kv.SyncNever})
	must(t, err)
	defer n.Close()
	var b kv.Batch
	for i := range 4000 {
		must(t, n.Set(ctx, key("k", i), make([]byte, 900), kv.AckLocal()))
		b.Expire(key("k", i), time.Hour)
	}
	must(t, errorOf(n.Write(ctx, &b)))
	if it, err := n.Lookup(ctx, key("k", 3999)); err != nil || it.ExpiresAt.IsZero() {
		t.Errorf("it expires at %v: %v", it.ExpiresAt, err)
	}
	must(t, n.Set(ctx, []byte("next"), nil))
}

// A batch that is too large for a frame would never reach a replica.
func TestPersistOfLargeValues(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2, kvtest.WithOptions(func(_ int, o *kv.Options) { o.LagTimeout = time.Second }))
		p := primary(t, c, 0)
		r := follow(t, c, 1, 0)
		ctx := within(t, time.Hour)
		var b kv.Batch
		for i := range 3 {
			must(t, p.Set(ctx, key("{x}", i), make([]byte, 30<<20)))
			b.Persist(key("{x}", i))
		}
		if _, err := p.Write(ctx, &b); !errors.Is(err, kv.ErrTooLarge) {
			t.Errorf("%v, want ErrTooLarge", err)
		}
		time.Sleep(time.Minute)
		if s := r.Status(); s.State != replica.Following {
			t.Errorf("the replica is %v: %v", s.State, s.Sync.Err)
		}
	})
}

// A page of a forwarded scan fits into a frame, even if it ends with the largest value.
func TestForwardedScanOfTheLargestValue(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2)
		p := primary(t, c, 0)
		ctx := within(t, time.Hour)
		synctest.Wait()
		must(t, p.Set(ctx, []byte("{t}a"), make([]byte, 1<<20-16-4-1)))
		must(t, p.Set(ctx, []byte("{t}b"), make([]byte, kv.MaxValueSize)))
		n := 0
		for _, err := range c.Node(1).Scan(within(t, time.Minute), []byte("{t}")) {
			must(t, err)
			n++
		}
		if n != 2 {
			t.Errorf("%d entries, want 2", n)
		}
	})
}

// Whoever gets an item owns its bytes, and may use the buffer of the prefix again.
func TestScanWhoseItemsAreChanged(t *testing.T) {
	everyWay(t, nil, func(t *testing.T, w *world) {
		for i := range 600 {
			must(t, w.n.Set(w.ctx, key("{t}", i), value("v", i, 20), kv.AckLocal()))
		}
		prefix, n := []byte("{t}"), 0
		for it, err := range w.n.Scan(w.ctx, prefix) {
			must(t, err)
			want := string(value("v", n, 20))
			_ = append(it.Key, "more"...)
			if string(it.Value) != want {
				t.Fatalf("entry %d: appending to its key made its value %q", n, it.Value)
			}
			clear(it.Key)
			clear(prefix)
			if n++; n > 600 {
				t.Fatal("entries are repeated")
			}
		}
		if n != 600 {
			t.Errorf("%d entries, want 600", n)
		}
	})
}
