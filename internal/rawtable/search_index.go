package rawtable

import (
	"context"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/tableformat"
)

// Answering returns the search with the name of the index that its queries use.
func (s Search) Answering(ctx context.Context, n *kv.Node) (Search, error) {
	items, err := n.Reader(ctx).GetMany([][]byte{s.Table.AnySchema()})
	if err != nil {
		return s, err
	}
	schema, err := tableformat.DecodeSchema(items[0].Value)
	next := schema.Named(tableformat.NewWordsIndex(s.Name))
	if !tableformat.OldWordsAnswer(schema.Named(s.Name), next) {
		s.Name = next.Name
	}
	return s, err
}
