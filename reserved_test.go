//go:build heavy

package kv_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// fillWith writes new keys until the store is full, and returns how many it has taken.
func fillWith(t *testing.T, n *kv.Node, prefix string, opts ...kv.WriteOption) int {
	t.Helper()
	for i := 0; ; i++ {
		err := n.Set(t.Context(), fmt.Append([]byte(prefix), i), make([]byte, 2000), opts...)
		if errors.Is(err, kv.ErrFull) {
			return i
		} else if err != nil || i > 1000 {
			t.Fatalf("got %v after %d writes, want ErrFull", err, i)
		}
	}
}

func TestReservedWritesExceedMaxMemoryALittle(t *testing.T) {
	testkit.Slow(t)
	const limit = 1 << 20
	for name, opts := range map[string][]kvtest.Option{"memory": nil, "disk": {kvtest.OnDisk()}} {
		t.Run(name, func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				c := kvtest.NewGroup(t, 2, append(opts,
					kvtest.WithOptions(func(_ int, o *kv.Options) { o.MaxMemory = limit }))...)
				n := c.Node(1) // which forwards
				fillWith(t, n, "{a}")
				write := func(second ...kv.WriteOption) error {
					return n.Transact(t.Context(), func(tx *kv.Tx) error {
						tx.Delete([]byte("{a}none"))
						tx.Add([]byte("{a}count"), 1, kv.Reserved())
						tx.Set([]byte("{a}second"), make([]byte, 4000), second...)
						return nil
					})
				}
				if mixed, err := write(), write(kv.Reserved()); !errors.Is(mixed, kv.ErrFull) ||
					err != nil {
					t.Errorf("got %v with an ordinary write, and %v without", mixed, err)
				}
				if got := 2000 * fillWith(t, n, "{a}r", kv.Reserved()); got < limit/64 ||
					got > limit/32 {
					t.Errorf("got %d bytes of reserve, want up to %d", got, limit/32)
				}
			})
		})
	}
}

func TestReservedWritesPassWhileDeletionsDo(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 1)
		c.Settle()
		set := func(opts ...kv.WriteOption) error {
			return c.Node(0).Set(t.Context(), []byte("k"), nil, opts...)
		}
		c.FillDisk(0, 400<<20)
		time.Sleep(2 * time.Second)
		if plain, err := set(), set(kv.Reserved()); !errors.Is(plain, kv.ErrFull) || err != nil {
			t.Errorf("got %v for an ordinary write, and %v for a reserved one", plain, err)
		}
		c.FillDisk(0, 200<<20)
		time.Sleep(2 * time.Second)
		if err := set(kv.Reserved()); !errors.Is(err, kv.ErrFull) {
			t.Errorf("got %v, want ErrFull", err)
		}
	})
}
