package testtable

import (
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/kvtest"
)

// OnNode runs f in a bubble, on a standalone node.
func OnNode(t *testing.T, o kv.Options, f func(*testing.T, *kv.Node)) {
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), o)
		Must(t, err)
		defer n.Close()
		f(t, n)
	})
}

// Must ends the test at an error.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// New declares a table of records of type T.
func New[T any](name string, id func(T) table.Key, o table.Options) *table.Table {
	return table.New(name, (*T)(nil), func(v any) table.Key { return id(*v.(*T)) }, o)
}

// Index declares an index of such a table.
func Index[T any](of *table.Table, name string, key func(T) table.Key) *table.Index {
	return of.AddIndexOfOne(name, func(v any) table.Key { return key(*v.(*T)) })
}

// Build stores the schema of a table, and builds its indexes. It starts no background work.
func Build(t testing.TB, n *kv.Node, of *table.Table) {
	t.Helper()
	Must(t, steps.MendSchema(t.Context(), n, of, false))
	for _, x := range of.Indexes {
		Must(t, indexing.Register(t.Context(), n, x))
	}
	Must(t, indexing.CompleteAll(t.Context(), n, of, of.Indexes))
}

// Put stores some values in one transaction.
func Put[T any](t testing.TB, n *kv.Node, into *table.Table, values ...T) {
	t.Helper()
	Must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
		for _, v := range values {
			if err := into.Put(tx, &v, true); err != nil {
				return err
			}
		}
		return nil
	}))
}
