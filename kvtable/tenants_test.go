package kvtable

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	"github.com/hessonite/kv"
)

// These tests have the ways in which a call could show or change what is another tenant's.

func TestRangeThatLeavesItsTenantIsRefused(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		ctx, r, users := t.Context(), n.Reader(t.Context()), tenants(partitioned)
		byID := users.Index("id", tenantAndID)
		sums := users.Sum("sums", func(u user) (Key, int64) { return tenantAndID(u), 1 })
		must(t, users.Prepare(ctx, n))
		must(t, put(t, n, users, user{ID: "a", Email: "blue"}, user{ID: "b", Email: "green"},
			user{ID: "c", Email: "red"}))
		mid := K("green", "b")
		slips := []Query{{Prefix: K("green"), From: K("b")}, {Prefix: K("green"), To: K("h")}}
		if partitioned {
			slips = append(slips, Query{From: mid}, Query{To: mid}, Query{Since: mid},
				Query{Until: mid}, Query{From: mid, Since: K("a")}, Query{To: mid, StartsWith: "g"})
		}
		for _, q := range slips {
			_, err := users.List(r, q)
			is(t, err, kv.ErrInvalid)
			_, err = byID.Count(r, q)
			is(t, err, kv.ErrInvalid)
			_, err = byID.DeleteAll(ctx, n, q)
			is(t, err, kv.ErrInvalid)
			for _, err = range sums.All(r, q) {
			}
			is(t, err, kv.ErrInvalid)
		}
		lists(t, n, users, Query{From: K("c"), Limit: 1}, "b", "c")
		lists(t, n, users, Query{From: mid, To: K("s")}, "b", "c")
		lists(t, n, users, Query{Prefix: K("green"), From: mid}, "b")
	})
}

func TestOnlyTheOperatorLearnsWhoHasAKey(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users := New("users", userID)
		users.Unique("email", email)
		must(t, users.Prepare(t.Context(), n))
		must(t, put(t, n, users, user{ID: "patient", Email: "a@x"}, user{ID: "b"}))
		err := put(t, n, users, user{ID: "c", Email: "a@x"})
		if e, _ := errors.AsType[*TakenError](err); e.Duplicates[0].IDs[0] != K("patient") ||
			strings.Contains(err.Error(), "patient") || !strings.Contains(err.Error(), "a@x") {
			t.Errorf("a write got %v, want the key in the text, and the record only in the fields", err)
		}
		users.Unique("age", age)
		if err := users.Prepare(t.Context(), n); !strings.Contains(err.Error(), "patient") {
			t.Errorf("Prepare got %v, want the records", err)
		}
	})
}

// hiddenUsers returns a selection whose first page ends at a record that its filter refuses.
func hiddenUsers(t *testing.T, n *kv.Node) Selection[user] {
	users := New("users", userID)
	must(t, put(t, n, users, append(manyUsers(1001), user{ID: "zoe"})...))
	return users.Where(func(u user) bool { return u.ID == "zoe" })
}

func TestCursorHidesARecordThatTheFilterHasRefused(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		visible, r := hiddenUsers(t, n), n.Reader(t.Context())
		var page Page[user]
		must(t, n.Snapshot(t.Context(), []byte(visible.core.table.keys.Prefix), func(tx *kv.ReadTx) (err error) {
			page, err = visible.List(tx, Query{}) // no Prepare has made the secret
			return err
		}))
		text, isEncrypted := strings.CutPrefix(page.Next, encrypted)
		raw, _ := base64.RawURLEncoding.DecodeString(text)
		if !isEncrypted || strings.Contains(string(raw), "u00") {
			t.Fatalf("got the cursor %q", page.Next)
		}
		other := New("users", userID) // as on another host
		must(t, other.Prepare(t.Context(), n))
		for _, r := range []kv.Reader{r, struct{ kv.Reader }{r}} {
			if count, err := other.Count(r, Query{After: page.Next}); count != 2 {
				t.Errorf("got %d records behind the cursor, %v; want 2", count, err)
			}
		}
		for _, forged := range []string{"~", "~!", page.Next[:len(page.Next)-4] + "AAAA"} {
			_, err := visible.List(r, Query{After: forged})
			is(t, err, kv.ErrInvalid)
		}
		deleted, err := other.DeleteAll(t.Context(), n, Query{StartsWith: "u", After: page.Next})
		if deleted != 1 {
			t.Errorf("DeleteAll behind the cursor got %d, %v; want 1", deleted, err)
		}
	})
}

func TestFullStoreStillGivesACursor(t *testing.T) {
	n, err := kv.Open(t.Context(), kv.Options{MaxMemory: 1 << 20})
	must(t, err)
	defer n.Close()
	visible := hiddenUsers(t, n)
	fillUp(t, n)
	must(t, visible.core.table.prepare(t.Context(), n))
	page, err := visible.List(n.Reader(t.Context()), Query{})
	if !strings.HasPrefix(page.Next, encrypted) {
		t.Errorf("got the cursor %q, %v", page.Next, err)
	}
}
