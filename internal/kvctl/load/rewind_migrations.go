package load

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
)

// planMigrations refuses a rewind of a table whose migrations differ. It only tells of those of
// other tables, because nobody knows what else their functions have written.
func (r *rewindJob) planMigrations(ctx context.Context) error {
	g := &r.loader.migrations
	err := r.source.Pages(ctx, allMigrations(), time.UnixMilli(0),
		func(p admin.Page) error { return g.source.add(p.List...) })
	if err != nil {
		return fmt.Errorf("in the backup: %w", err)
	}
	if err := r.compareMigrations(ctx); err != nil {
		return err
	}
	if r.plan.total() == (changes{}) {
		return nil
	}
	return r.describeOtherMigrations(ctx)
}

// settleMigrations compares the migrations again, and stores those of the backup where they are
// needed. It comes right before the writes, because the question and the review may have taken
// long.
func (r *rewindJob) settleMigrations(ctx context.Context) error {
	g := &r.loader.migrations
	if !g.off {
		clear(g.verdicts)
		g.toBring = nil
		if err := r.compareMigrations(ctx); err != nil {
			return err
		}
	}
	for _, t := range r.plan.tables {
		g.filled[t.layout.Name()] = true
	}
	return g.storeSourceLists(ctx, r.Console, r.client)
}

// compareMigrations names the tables of the plan whose migrations differ, and refuses the rewind if
// there is one.
func (r *rewindJob) compareMigrations(ctx context.Context) error {
	g := &r.loader.migrations
	differ := false
	for _, t := range r.plan.tables {
		verdict, err := g.compare(ctx, r.Console, r.client, t.layout.Name(), "backup")
		if err != nil {
			return err
		}
		if verdict != "" {
			differ = true
			console.PrintParagraphs(r.Out, []string{fmt.Sprintf("The migrations of table %s "+
				"differ: %s. The records would come back as they were. A migration that has run "+
				"in either place would not run again.", t.layout.Name(), verdict)})
		}
	}
	if differ && !g.off {
		r.Complain("nothing was changed: the migrations differ\ngive a time after them, or -" +
			otherMigrationsFlag + " to take the records as they were")
		return console.ExitLacking
	}
	return nil
}

// describeOtherMigrations names the tables outside the plan whose migrations differ.
func (r *rewindJob) describeOtherMigrations(ctx context.Context) error {
	g := &r.loader.migrations
	now, err := readMigrations(ctx, r.Console, r.client, "*")
	if err != nil {
		return err
	}
	for _, table := range slices.Sorted(maps.Keys(now)) {
		_, isCompared := g.verdicts[table]
		if all := migrationDifferences(g.source[table], now[table], "backup"); all != nil &&
			!isCompared {
			console.PrintParagraphs(r.Out, []string{fmt.Sprintf("The migrations of table %s "+
				"differ: %s. If one has written to what you have selected, as in the split of a "+
				"table, the rewind undoes that.", table, strings.Join(all, "; "))})
		}
	}
	return nil
}
