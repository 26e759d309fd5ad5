package statecache

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"unsafe"

	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/testsize"
)

// What is known of a key is what was noted last, or nothing.
func TestKnownIsExact(t *testing.T) {
	k, rnd := New(), rand.New(rand.NewPCG(1, 2))
	want, found := map[string]layout.State{}, 0
	looks := testsize.Pick(50_000, 50_000, 200_000)
	for range looks {
		key := fmt.Appendf(nil, "key%d", rnd.IntN(looks/10))
		if got := k.Get(key); got.Kind != layout.KindUnknown {
			found++
			if got != want[string(key)] {
				t.Fatalf("%s: %+v is known, %+v was noted", key, got, want[string(key)])
			}
		}
		st := layout.State{
			Kind: layout.KindEntry, ExpiresAt: rnd.Int64N(3), Size: 1 + rnd.IntN(100),
		}
		if rnd.IntN(4) == 0 {
			st = layout.State{Kind: layout.KindTombstone, LSN: 7, Size: 20}
		}
		k.Put(key, st)
		want[string(key)] = st
	}
	if most := looks * 9 / 10; found < most*9/10 {
		t.Errorf("%d looks found something, not about %d", found, most)
	}
	k.Clear()
	for key := range want {
		if got := k.Get([]byte(key)); got.Kind != layout.KindUnknown {
			t.Fatalf("%s: %+v is known, all was forgotten", key, got)
		}
	}
}

// However many keys are noted: it takes no more than its bound, and of the last ones most are
// known.
func TestKnownIsBounded(t *testing.T) {
	const keys, last = 400_000, 40_000
	k := New()
	key := func(i int) []byte { return fmt.Appendf(nil, "key%d", i) }
	for i := range keys {
		k.Put(key(i), layout.State{Kind: layout.KindEntry, Size: 1 + i})
	}
	bytes := uintptr(0)
	for i := range k.parts {
		bytes += uintptr(len(k.parts[i].sets)) * unsafe.Sizeof(set{})
	}
	if bytes > 15<<19 {
		t.Errorf("%d bytes are taken", bytes)
	}
	found := 0
	for i := keys - last; i < keys; i++ {
		if got := k.Get(key(i)); got.Kind != layout.KindUnknown {
			found++
			if got.Size != 1+i {
				t.Fatalf("%s: a size of %d is known, not %d", key(i), got.Size, 1+i)
			}
		}
	}
	if found < last*95/100 {
		t.Errorf("%d of the last %d keys are known", found, last)
	}
}
