package rawtable

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/format"
)

// Search is the index of a table's search.
type Search struct {
	Table format.Layout
	Name  string
}

// prepared has the searches that programs have prepared on a node, as its keys.
type prepared struct{ sync.Map }

// Announce lets the status of a node look at the search.
func (s Search) Announce(n *kv.Node) { hook.Attached[prepared](n).Store(s, nil) }

// Searches returns those that were announced on a node, by the names of their tables.
func Searches(n *kv.Node) (all []Search) {
	for s := range hook.Attached[prepared](n).Range {
		all = append(all, s.(Search))
	}
	slices.SortFunc(all, func(a, b Search) int {
		return strings.Compare(a.Table.Entries(a.Name), b.Table.Entries(b.Name))
	})
	return all
}

// LongTexts returns the keys of the first records whose words the index does not list.
func (s Search) LongTexts(ctx context.Context, n *kv.Node, limit int) (keys [][]byte, _ error) {
	base := s.Table.Entry(format.NewWordsIndex(s.Name), format.LongText, "")
	for it, err := range n.Reader(ctx).Scan(base, kv.KeysOnly(), kv.Limit(limit)) {
		if err != nil {
			return nil, err
		}
		keys = append(keys, s.Table.Record(string(it.Key[len(base):])))
	}
	return keys, nil
}
