package kvtable

import (
	"slices"
	"time"

	"github.com/hessonite/kv/internal/tableformat"
)

// This file says when a build must check a table. A build is an executable with its indexes.
//
// A build gets a place in the checks once it has run for 15 s, and loses that when it has left the
// roster. Its check is due:
//
//   - once the process has run for ten minutes, if it has made none since it got its place;
//   - a minute after a build has left that shares an index, and may have written its own keys;
//   - ten minutes after a check that has left something wrong.

const (
	// settleFor lets a build come back that was only cut off, before another one repairs.
	settleFor = time.Minute
	// checkAfter is how long a process runs before it checks. A deployment is mostly over by then.
	checkAfter = 10 * time.Minute
	// restFactor times as long as a check has taken lies between it and the next of the same build.
	restFactor = 10
)

type (
	checks = tableformat.Checks
	build  = tableformat.Build
)

// attendChecks gives a build a place in the checks, and returns that. It takes out the builds that
// have ended.
func (all *notes) attendChecks(own build) *build {
	c := &all.checks
	if !slices.ContainsFunc(c.Builds, own.Is) {
		c.Builds = append(c.Builds, own)
	}
	isGone := func(b build) bool { return !b.Is(own) && !all.isInRoster(b) }
	for _, gone := range c.Builds {
		for i, b := range c.Builds {
			if isGone(gone) && slices.ContainsFunc(b.Indexes, gone.Declares) {
				c.Builds[i].Doubted = all.now // it may have written its own keys until now
			}
		}
	}
	c.Builds = slices.DeleteFunc(c.Builds, isGone)
	return &c.Builds[slices.IndexFunc(c.Builds, own.Is)]
}

// isDue reports whether a build should check the table.
func isDue(b *build, now time.Time) bool {
	last := b.Checked
	rested := now.Sub(last.Ended) >= restFactor*last.Ended.Sub(last.Began)
	switch {
	case now.Sub(b.Doubted) < settleFor:
		return false
	case last.Ended.IsZero():
		return true
	case b.Doubted.After(last.Began):
		return rested || last.Waiting != nil
	}
	// Somebody may have mended what the status warns of.
	return !last.IsClean() && rested && now.Sub(last.Ended) >= checkAfter
}
