package pages

import (
	"cmp"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/kvhttp/internal/census"
	"github.com/hessonite/kv/kvhttp/internal/words"
)

// overviewTables is the data of tables.html. It has nothing that a table holds, not even the name
// of a partition.
type overviewTables struct {
	folded[overviewTable]
	At        time.Time
	Failed    bool
	Estimated bool // a figure is
}

type overviewTable struct {
	Name, Records, Size     string
	Partitioned, Unreadable bool
	Indexes                 []admin.IndexReport
}

// makeTables puts the largest first, so that the fold hides what matters least.
func makeTables(f census.Figures) overviewTables {
	o := overviewTables{At: f.At, Failed: f.Failed}
	var rows []overviewTable
	larger := func(a, b admin.TableReport) int { return cmp.Compare(b.Bytes, a.Bytes) }
	for _, t := range slices.SortedStableFunc(slices.Values(f.Tables), larger) {
		o.Estimated = o.Estimated || t.RecordsEstimated || t.BytesEstimated
		rows = append(rows, overviewTable{t.Name,
			admin.Figure(words.Number(t.Records), t.RecordsEstimated, t.Capped),
			admin.Figure(words.Bytes(t.Bytes), t.BytesEstimated, t.Capped),
			t.Partitioned, t.Unreadable, t.Indexes})
	}
	o.folded = foldAt(8, rows)
	return o
}
