package kvctl

import (
	"context"
	"maps"
	"slices"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/tableformat"
)

// storedReference is a reference that holds, with the layouts of both its tables.
type storedReference struct {
	tableformat.Referrer
	child, parent tableformat.Layout
}

// readReferences returns the references between all tables of the cluster.
func readReferences(
	ctx context.Context, c *console, d *dataClient,
) (all []storedReference, _ error) {
	copies, err := d.readAll(ctx, c,
		admin.Query{Prefixes: []admin.KeyPrefix{tableNamed("*").AnySchema()}})
	if err != nil {
		return nil, err
	}
	schemas := map[string]tableformat.Schema{}
	for _, e := range copies {
		table, _ := tableformat.Locate(e.Key)
		schemas[table.Name()], _ = tableformat.DecodeSchema(e.Value) // a damaged one has none
	}
	layout := func(name string) tableformat.Layout {
		l := tableNamed(name)
		l.Partitioned = schemas[name].Partitioned
		return l
	}
	for _, name := range slices.Sorted(maps.Keys(schemas)) {
		for _, r := range schemas[name].Referrers {
			if r.HoldsIn(schemas[r.Table]) {
				all = append(all, storedReference{r, layout(r.Table), layout(name)})
			}
		}
	}
	return all, nil
}
