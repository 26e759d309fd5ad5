package deploy

import (
	"context"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
)

// TidyEvery is the time between two removals of empty counters. Their keys may name a person who
// was erased, and the promise is a day. The rest of that is for a slow pass, and for restarts.
const TidyEvery = 12 * time.Hour

// isTidyDue reports whether it is time to remove the empty counters of the table's sums.
func (all *notes) isTidyDue() bool {
	return all.schema.HasSum() && all.now.Sub(all.roster.Tidied) >= TidyEvery
}

// tidySums tidies all stored sums, also those that the program lacks. After an error it stays due.
func tidySums(ctx context.Context, n *kv.Node, t *table.Table) error {
	before, _, err := readNotes(n.Reader(ctx), t)
	if err != nil {
		return err
	}
	before.now = n.Now().UTC()
	if !before.isTidyDue() { // another process has done it meanwhile
		return nil
	}
	for _, x := range before.schema.Indexes {
		if !x.Sum || !x.Kept() {
			continue
		}
		if err := indexing.TidySum(ctx, n, t, x.Name, steps.LowPriority); err != nil {
			return err
		}
	}
	return editNotes(ctx, n, t, func(_ *kv.Tx, all *notes) { all.roster.Tidied = before.now })
}
