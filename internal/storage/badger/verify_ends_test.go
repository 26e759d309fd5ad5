//go:build heavy

package badger

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// A table has even keys, a few to a block, and the memtable has the others. A bit flips in one
// key of the table. The scans end near it: at their bound, or at their limit.
func TestKeyThatEndsAScanIsVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // so that the scrub does not interfere
		const prefix = "{x}k"
		var all []string
		var halves [2][]string
		for i := range 100 {
			key := fmt.Sprintf("%s%02d", prefix, i)
			all = append(all, key)
			halves[i%2] = append(halves[i%2], key)
		}
		value := strings.Repeat("v", 900) // four entries fill a block
		var never tidyGate                // a cover would move the ends of the blocks
		e := openTest(t, Options{MinFree: -1, Hooks: Hooks{Step: never.hook}})
		setAll(t, e, halves[0][1:], value) // so that the keys below begin blocks
		e = restarted(t, e, false)
		setAll(t, e, append(halves[1], all[0]), value)
		check(t, e.catchUp())
		table := slices.Max(files(t, e.o.Dir, "*.sst"))
		content, err := os.ReadFile(table)
		check(t, err)

		for _, damaged := range []int{8, 88} { // a flip turns one into the other
			at := bytes.Index(content, []byte(all[damaged]))
			if at < 0 || at > len(content)-900 {
				t.Fatalf("key %d does not begin a block", damaged)
			}
			for _, q := range queriesEndingNear(prefix, all, damaged) {
				for offset := len(prefix) - 1; offset < len(prefix)+2; offset++ {
					flipBit(t, table, at+offset)
					got, err := keysOfPage(e, q)
					if errors.Is(err, storage.ErrDamaged) {
						got, err = keysOfPage(e, q)
					}
					if err != nil || !slices.Equal(got, pageOf(all, q)) {
						t.Errorf("byte %d of key %d; from %q to %q, reverse %t, limit %d: got %q, %v",
							offset, damaged, q.From, q.To, q.Reverse, q.Limit, got, err)
					}
					check(t, e.cur.Load().verifyTables(guard.Keys{}, nil))
				}
			}
		}
	})
}

// queriesEndingNear returns queries in both directions that end near all[at].
func queriesEndingNear(prefix string, all []string, at int) (out []storage.Query) {
	for end := at - 2; end <= at+7; end++ {
		whole := storage.Query{Range: storage.PrefixRange([]byte(prefix)), Limit: len(all)}
		upTo, downTo, first, last := whole, whole, whole, whole
		upTo.To = []byte(all[end] + "\x00")
		downTo.From = []byte(all[end])
		downTo.Reverse = true
		first.Limit = end + 1
		last.Limit = len(all) - end
		last.Reverse = true
		out = append(out, upTo, downTo, first, last)
	}
	return out
}

func pageOf(all []string, q storage.Query) []string {
	page := slices.DeleteFunc(slices.Clone(all), func(key string) bool {
		return key < string(q.From) || key >= string(q.To)
	})
	if q.Reverse {
		slices.Reverse(page)
	}
	return page[:min(len(page), q.Limit)]
}

// keysOfPage decodes no entry. Its checksum would reveal a damaged key, but old entries have none.
func keysOfPage(e *Engine, q storage.Query) (keys []string, _ error) {
	add := func(x *badger.Item) (bool, error) {
		keys = append(keys, string(x.Key()[layout.SlotSize:]))
		return len(keys) < q.Limit, nil
	}
	err := e.cur.Load().visit(cluster.KeySlot(q.Prefix), &q.Range, q.Reverse, add)
	return keys, err
}
