//go:build heavy

package kvlock

import (
	"strconv"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

var oddNames = []string{
	"a", "{a}", "{a}a", "x{a}y", "a:lock", "a:token", "{a}a:lock#1", "{", "}", "{}", "}{", "a{b",
	"a}b", "{}{a}", "{{a}}", "}{a}", "\x00\xff",
	strings.Repeat("n", maxName), strings.Repeat("}", maxName),
}

func TestEachNameIsALockOfItsOwn(t *testing.T) {
	alone(t, func(t *testing.T, n *kv.Node) {
		for _, name := range oddNames {
			if _, err := TryAcquire(t.Context(), n, name, ttl); err != nil {
				t.Fatalf("%.20q is not a new lock: %.100v", name, err)
			}
			_, err := TryAcquire(t.Context(), n, name, ttl)
			is(t, err, ErrHeld)
		}
	})
}

func TestKeysLieInTheSlotOfTheName(t *testing.T) {
	for _, name := range oddNames {
		k, err := keysOf(name)
		is(t, err, nil)
		want := cluster.KeySlot([]byte(name))
		if cluster.KeySlot(k.lock) != want || cluster.KeySlot(k.token) != want {
			t.Errorf("%.40q and %.40q are not both in slot %d", k.lock, k.token, want)
		}
	}
}

func TestKeysKeepTheirForm(t *testing.T) {
	for name, stem := range map[string]string{
		"jobs": "kvlock:{jobs}jobs", "a{b}c": "kvlock:{b}a{b}c", "a}b": "kvlock:{20658}a}b",
	} {
		if k, _ := keysOf(name); string(k.lock) != stem+":lock" || string(k.token) != stem+":token" {
			t.Errorf("%q has the keys %q and %q", name, k.lock, k.token)
		}
	}
}

func TestEverySlotHasANumber(t *testing.T) {
	seen := map[cluster.Slot]bool{}
	for i := 0; len(seen) < cluster.NumSlots; i++ {
		if i == 1e6 {
			t.Fatalf("numbers of six digits reach only %d slots", len(seen))
		}
		seen[cluster.KeySlot([]byte(strconv.Itoa(i)))] = true
	}
}
