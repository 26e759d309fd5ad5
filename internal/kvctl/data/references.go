package data

import (
	"context"
	"maps"
	"slices"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/table/format"
)

// StoredReference is a reference that holds, with the layouts of both its tables.
type StoredReference struct {
	format.Referrer
	Child, Parent format.Layout
}

// ReadReferences returns the references between all tables of the cluster.
func ReadReferences(
	ctx context.Context, c *console.Console, d *client.Data,
) (all []StoredReference, _ error) {
	copies, err := d.ReadAll(ctx, c,
		admin.Query{Prefixes: []admin.KeyPrefix{TableNamed("*").AnySchema()}})
	if err != nil {
		return nil, err
	}
	schemas := map[string]format.Schema{}
	for _, e := range copies {
		table, _ := format.Locate(e.Key)
		schemas[table.Name()], _ = format.DecodeSchema(e.Value) // a damaged one has none
	}
	layout := func(name string) format.Layout {
		l := TableNamed(name)
		l.Partitioned = schemas[name].Partitioned
		return l
	}
	for _, name := range slices.Sorted(maps.Keys(schemas)) {
		for _, r := range schemas[name].Referrers {
			if r.HoldsIn(schemas[r.Table]) {
				all = append(all, StoredReference{r, layout(r.Table), layout(name)})
			}
		}
	}
	return all, nil
}
