package deploy

import (
	"context"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/trial"
)

// This file makes a start wait only once for a dead process, however many tables that has used.
//
// A program that is alone in a roster does not renew its entry, so its silence counts only from the
// moment at which another one enters. Before a start waits in one table, it therefore enters the
// rosters of the host's other tables. The dead process then times out in all of them together.

// enterOtherRosters enters the program into the rosters of the tables that its host has yet to
// prepare. It leaves a failure to the Prepare of that table, which takes the same steps.
func (s *startup) enterOtherRosters(ctx context.Context) {
	u := UpkeepOf(s.n)
	for _, part := range trial.Tables(ctx) {
		t := part.(*table.Table)
		if own, _ := u.entries(t.Name); own != nil {
			continue
		}
		early, err := newStartup(ctx, s.n, t)
		if err != nil {
			continue
		}
		if !trial.Join(ctx, s.n, earlyEntry{early}) {
			return
		}
		u.begin(early)
		_ = early.edit(ctx, func(*kv.Tx, *notes) {})
	}
}

// earlyEntry is a startup that only keeps the program in a roster, until the host's start ends.
type earlyEntry struct{ *startup }

func (earlyEntry) Accept(*kv.Tx) error { return nil }

func (e earlyEntry) Accepted(context.Context) { UpkeepOf(e.n).giveUp(e.startup) }
