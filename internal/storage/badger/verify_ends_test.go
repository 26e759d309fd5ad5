package badger

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/testing/synctest"
)

// A table has the even keys, a few to a block, and the memtable has the odd ones. A bit flips in one
// key of the table. The scans end near it: at their bound, or at their limit.
func TestKeyThatEndsAScanIsVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // so that the scrub does not interfere
		const prefix, damaged = "{x}k", 48
		var all []string
		var halves [2][]string
		for i := 40; i < 58; i++ {
			key := fmt.Sprintf("%s%d", prefix, i)
			all = append(all, key)
			halves[i%2] = append(halves[i%2], key)
		}
		value := strings.Repeat("v", 900)
		e := openTest(t, Options{MinFree: -1})
		setAll(t, e, halves[0], value)
		e = restarted(t, e, false)
		setAll(t, e, halves[1], value)
		table := slices.Max(files(t, e.o.Dir, "*.sst"))
		content, err := os.ReadFile(table)
		check(t, err)
		at := bytes.Index(content, fmt.Appendf(nil, "%s%d", prefix, damaged))
		if at < 0 || at > len(content)-900 {
			t.Fatal("the key does not begin a block")
		}

		for _, q := range queriesEndingNear(prefix, all, damaged-40) {
			want := pageOf(all, q)
			for _, offset := range []int{len(prefix) - 1, len(prefix), len(prefix) + 1} {
				flipBit(t, table, at+offset)
				e.clearCaches()
				got, err := keysOfPage(e, q)
				if errors.Is(err, storage.ErrDamaged) {
					got, err = keysOfPage(e, q)
				}
				if err != nil || !slices.Equal(got, want) {
					t.Errorf("byte %d, from %s to %s, reverse %t, limit %d:\ngot  %q, %v\nwant %q",
						offset, q.From, q.To, q.Reverse, q.Limit, got, err, want)
				}
				check(t, e.cur.Load().verifyTables(guard.Keys{}, nil))
			}
		}
	})
}

// queriesEndingNear returns queries in both directions that end within two keys of all[at].
func queriesEndingNear(prefix string, all []string, at int) (out []storage.Query) {
	for end := at - 2; end <= at+2; end++ {
		whole := storage.Query{Range: storage.PrefixRange([]byte(prefix)), Limit: 100, Bytes: 1 << 20}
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

func keysOfPage(e *Engine, q storage.Query) (keys []string, _ error) {
	page, _, err := e.Select(cluster.KeySlot(q.Prefix), q)
	for _, en := range page {
		keys = append(keys, string(en.Key))
	}
	return keys, err
}
