package kvtable

import (
	"flag"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

var addGolden = flag.Bool("add-golden", false, "write the golden file of a new format")

const golden = "testdata/format1.txt"

func goldenTable() (*Table[user], *Index[user], *Index[user]) {
	users := New("users", userID, Options[user]{Version: 2})
	users.Multi("tags", tags)
	return users, users.Unique("email", email), users.Index("age", age)
}

// The golden file is what every later release must read. It is never rewritten.
func TestStoredFormat(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users, _, _ := goldenTable()
		old := New("users", userID, Options[user]{Version: 2})
		old.Unique("email", email)
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, users, user{"ann", "ann@example.com", 42, []string{"a b", "{x}|"}}))
		var got strings.Builder
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error { // before the marks are worked off
			must(t, old.Put(tx, user{ID: "bob", Age: -7}))
			for it, err := range tx.Scan(users.Prefix()) {
				must(t, err)
				fmt.Fprintf(&got, "%q\t%q\n", it.Key, it.Value)
			}
			return nil
		}))
		if *addGolden {
			must(t, os.WriteFile(golden, []byte(got.String()), 0o644))
		}
		if want, err := os.ReadFile(golden); string(want) != got.String() {
			t.Fatalf("the format has changed (%v):\n%s", err, got.String())
		}
	})
}

func TestReadsTheGoldenFile(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		text, err := os.ReadFile(golden)
		must(t, err)
		for line := range strings.Lines(string(text)) {
			k, v, _ := strings.Cut(strings.TrimSpace(line), "\t")
			key, _ := strconv.Unquote(k)
			value, _ := strconv.Unquote(v)
			must(t, n.Set(t.Context(), []byte(key), []byte(value)))
		}
		_, byEmail, byAge := goldenTable()
		lists(t, n, byAge, Query{}, "bob", "ann")
		if u, err := byEmail.Get(n.Reader(t.Context()), K("ann@example.com")); u.Age != 42 {
			t.Fatal(u, err)
		}
	})
}

func TestStoredKeys(t *testing.T) {
	got := K("a/b c", []byte{0, '{', '|'}, 0, 42, -42, uint64(math.MaxUint64), 1.5, true,
		time.Date(2026, 12, 30, 8, 0, 0, 5, time.UTC), [16]byte{15: 0xab}).String()
	const want = "a/b%20c#%00|0|1#!a0#!b42#!Y57#!t18446744073709551615#!xbff8000000000000#!1#" +
		"!@d2026-12-30T08:00:00.000000005#!u000000000000000000000000000000ab#"
	if got != want {
		t.Fatalf("the format has changed: %s", got)
	}
}
