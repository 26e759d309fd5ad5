//go:build heavy

package kvtable

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
)

// These tests have programs whose types do not fit what is stored. The types are pointers, so that
// they share their code.

type (
	priced struct{ Items []struct{ Price int } }
	both   struct{ Items []struct{ Price, Cents int } }
	cents  struct{ Items []struct{ Cents int } }
	worded struct{ Items []struct{ Price string } }
)

func decodeAs[T any](_ int, data []byte) (v T, _ error) {
	err := json.Unmarshal(data, &v)
	return v, err
}

// shop declares a table with one record.
func shop[T any](version int, upgrades bool) *Table[*T] {
	o := Options[*T]{Version: version}
	if upgrades {
		o.Upgrade = decodeAs[*T]
	}
	return New("shop", func(*T) Key { return K(1) }, o)
}

func stock[T any](t *testing.T, n *kv.Node, table *Table[*T]) {
	t.Helper()
	v, _ := decodeAs[*T](0, []byte(`{"Items":[{"Price":5,"Cents":500}]}`))
	must(t, put(t, n, table, v))
}

func doesNotFit(t *testing.T, err error, why string) {
	t.Helper()
	if !errors.Is(err, ErrSchema) || !strings.Contains(err.Error(), why) {
		t.Errorf("got %v, want ErrSchema with %q", err, why)
	}
}

func TestPrepareRefusesARenamedFieldAndAChangedType(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, first := t.Context(), shop[priced](0, false)
		must(t, first.Prepare(ctx, n))
		stock(t, n, first)
		const renamed = `"items[].price", which this program drops, and lacks "items[].cents"`
		doesNotFit(t, shop[cents](0, false).Prepare(ctx, n), renamed)
		doesNotFit(t, shop[cents](1, false).PrepareInBackground(ctx, n), renamed)
		doesNotFit(t, shop[worded](0, false).Prepare(ctx, n), `type of the fields ["items[].price"]`)
		must(t, shop[cents](1, true).PrepareInBackground(ctx, n))
		doesNotFit(t, shop[cents](1, false).Prepare(ctx, n), "keep Options.Upgrade until a migration")
		must(t, first.Prepare(ctx, n))
		rewriteAll(t, n, shop[cents](1, true))
		must(t, shop[cents](1, false).Prepare(ctx, n))
		if types, err := table.ReadTypes(n.Reader(ctx), first.core.Keys); types.Version() != 1 {
			t.Errorf("got the highest version %d, %v; want 1", types.Version(), err)
		}
	})
}

// The first type in the history may itself be a slip, or that of one of two services.
func TestPrepareTakesTheTypeOfRecordsFromBeforeTheHistory(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, first := t.Context(), shop[priced](0, false)
		stock(t, n, first) // without a note, as by v0.6
		must(t, shop[cents](0, false).Prepare(ctx, n))
		must(t, first.Prepare(ctx, n))
	})
}

func TestOldProgramReadsNoZeroForARenamedField(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		r, first, second := n.Reader(t.Context()), shop[priced](0, false), shop[both](1, true)
		stock(t, n, second)
		if v, err := first.Get(r, K(1)); err != nil || v.Items[0].Price != 5 {
			t.Errorf("after the first release: got %v, %v", v, err)
		}
		stock(t, n, shop[cents](2, true))
		_, err := second.Get(r, K(1))
		must(t, err)
		_, err = first.List(r, Query{})
		doesNotFit(t, err, `lacks the fields ["items[].price"], and has ["items[].cents"]`)
	})
}

func TestPrepareRefusesAProgramThatCanReadOrWriteNothing(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx := t.Context()
		stock(t, n, shop[priced](0, false)) // without Prepare, so the table has no history
		doesNotFit(t, shop[worded](0, false).Prepare(ctx, n), "cannot be decoded")

		users := New("users", userID)
		users.Unique("email", email)
		must(t, users.Prepare(ctx, n))
		must(t, put(t, n, users, user{ID: "good"}))
		must(t, n.Set(ctx, users.core.Keys.Record("bad#"), []byte(`1 0 $ {"Age":"x"}`)))
		must(t, users.Prepare(ctx, n))
		without := New("users", userID)
		doesNotFit(t, without.Prepare(ctx, n), `lacks the unique index "email"`)
		must(t, without.DropIndex(ctx, n, "email"))
		must(t, without.Prepare(ctx, n))
	})
}

func TestRecordWithDataInAnUnexportedFieldIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		type login struct{ Name, hash string }
		is(t, put(t, n, shop[login](0, false), &login{"ann", "x"}), kv.ErrInvalid)
		must(t, put(t, n, shop[login](0, false), &login{Name: "ann"}))
	})
}
