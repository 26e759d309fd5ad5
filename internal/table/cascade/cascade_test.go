//go:build heavy

package cascade

import (
	"errors"
	"slices"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testtable"
)

func TestACascadeKeepsNoValuesOfChildren(t *testing.T) {
	type comment struct{ No, Parent int }
	testtable.OnNode(t, kv.Options{}, func(t *testing.T, n *kv.Node) {
		id := func(c comment) table.Key { return table.NewKey("red", c.No) }
		parent := func(c comment) table.Key { return table.NewKey("red", c.Parent) }
		comments := testtable.New("comments", id, table.Options{Partitioned: true})
		testtable.Index(comments, "parent", parent).AddReference(&table.Reference{To: comments})
		testtable.Build(t, n, comments)
		for no := range 10 {
			testtable.Put(t, n, comments, comment{No: no})
		}
		matches := func(format.Schema, table.Span, *format.Record) bool { return true }
		all := newRoots(comments, comments, matches, table.Span{})
		all.vetted = &all.whole
		testtable.Must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			first, s, err := comments.ReadToWrite(tx, id(comment{}), new(format.Record))
			c := newCascade(tx, all)
			records := []*format.Record{first}
			testtable.Must(t, errors.Join(err, c.begin(comments, s, records), c.gather()))
			children := c.parts[0].records[1:]
			hasValue := func(rec *format.Record) bool { return rec.Data != nil }
			if len(children) != 9 || slices.ContainsFunc(children, hasValue) {
				t.Errorf("got %d children, want 9 without values", len(children))
			}
			return nil
		}))
	})
}
