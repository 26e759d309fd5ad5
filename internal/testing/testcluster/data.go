package testcluster

import (
	"bytes"
	"fmt"
	"iter"
	"maps"
	"slices"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// Key returns the i-th key with a prefix.
func Key(prefix string, i int) []byte { return fmt.Appendf(nil, "%s-%06d", prefix, i) }

// KeyIn returns a key whose slot lies in the set.
func KeyIn(s cluster.SlotSet) []byte {
	for i := 0; ; i++ {
		if k := fmt.Appendf(nil, "key-%d", i); s.Has(cluster.KeySlot(k)) {
			return k
		}
	}
}

// Value returns the value of the i-th key: size bytes that depend on prefix and i.
func Value(prefix string, i, size int) []byte {
	b := bytes.Repeat([]byte{byte(i)}, size)
	copy(b, fmt.Sprintf("%s=%d;", prefix, i))
	return b
}

// Fill sets the first count keys with a prefix.
func Fill(t testing.TB, n *kv.Node, prefix string, count, size int) {
	t.Helper()
	ctx := Within(t, time.Minute)
	for i := range count {
		if err := n.Set(ctx, Key(prefix, i), Value(prefix, i, size)); err != nil {
			t.Fatalf("set %s: %v", Key(prefix, i), err)
		}
	}
}

// Dump returns everything that a node itself holds, as text.
func Dump(t testing.TB, n *kv.Node) map[string]string {
	t.Helper()
	out := map[string]string{}
	for it, err := range n.Scan(Within(t, time.Minute), nil, kv.EarlierData()) {
		if err != nil {
			t.Fatalf("scan: %v", err)
		}
		out[string(it.Key)] = fmt.Sprintf("%v|%d|%s", it.Version, it.ExpiresAt.UnixMilli(), it.Value)
	}
	return out
}

// Same fails unless two nodes hold the same entries with the same versions.
func Same(t testing.TB, a, b *kv.Node) {
	t.Helper()
	if sameScan(t, a, b) {
		return
	}
	x, y := Dump(t, a), Dump(t, b)
	n := 0
	for _, k := range slices.Sorted(maps.Keys(x)) {
		if x[k] != y[k] {
			t.Errorf("%q: %.80q on one, %.80q on the other", k, x[k], y[k])
			n++
			if n > 5 {
				break
			}
		}
	}
	for k := range y {
		if _, ok := x[k]; !ok {
			t.Errorf("%q is only on the other", k)
			break
		}
	}
	t.Fatalf("%d entries on one, %d on the other", len(x), len(y))
}

// SameSlot fails unless two nodes hold the same entries in a slot.
func SameSlot(t testing.TB, a, b *kv.Node, slot cluster.Slot) {
	t.Helper()
	if !sameScan(t, a, b, kv.InSlot(slot)) {
		t.Fatalf("slot %d differs", slot)
	}
}

// sameScan compares two nodes entry by entry. Both scans return entries in the same order.
func sameScan(t testing.TB, a, b *kv.Node, opts ...kv.ScanOption) bool {
	t.Helper()
	ctx := Within(t, 10*time.Minute)
	opts = append(opts, kv.EarlierData())
	next, stop := iter.Pull2(b.Scan(ctx, nil, opts...))
	defer stop()
	for x, err := range a.Scan(ctx, nil, opts...) {
		Must(t, err)
		y, err, ok := next()
		Must(t, err)
		if !ok || !bytes.Equal(x.Key, y.Key) || !bytes.Equal(x.Value, y.Value) ||
			x.Version != y.Version || !x.ExpiresAt.Equal(y.ExpiresAt) {
			return false
		}
	}
	_, err, more := next()
	Must(t, err)
	return !more
}
