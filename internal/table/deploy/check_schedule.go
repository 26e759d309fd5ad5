package deploy

import (
	"slices"
	"time"

	"github.com/hessonite/kv/internal/table/format"
)

// This file says when a build must check a table. A build is an executable with its indexes.
//
// A build gets a place in the checks once it has run for 15 s, and loses that when it has left the
// roster. It must compare the records with its functions:
//
//   - if it has not done so since it got its place;
//   - a minute after a build has left that may have written its own keys or expiries;
//   - ten minutes after a check that has left something wrong.
//
// Beside another build, a process first runs for ten minutes, unless its start has found a reason
// to hurry. The slow audit follows once for each build, in a process that has run that long.

const (
	// SettleFor lets a build come back that was only cut off, before another one repairs.
	SettleFor = time.Minute
	// CheckAfter is how long a check waits for the end of a deployment.
	CheckAfter = 10 * time.Minute
	// restFactor times as long as a check has taken lies between it and the next of the same build.
	restFactor = 10
)

type (
	checks = format.Checks
	build  = format.Build
)

// registerBuild gives a build a place in the checks, and returns that. It takes out the builds that
// have ended.
func (all *notes) registerBuild(own build) *build {
	c := &all.checks
	if !slices.ContainsFunc(c.Builds, own.Is) {
		c.Builds = append(c.Builds, own)
	}
	isGone := func(b build) bool { return !b.Is(own) && !all.isInRoster(b) }
	for _, gone := range c.Builds {
		if !isGone(gone) {
			continue
		}
		// It may have written its own expiries, or its own keys into an index that others share.
		for i, b := range c.Builds {
			if gone.Expires || slices.ContainsFunc(b.Indexes, gone.Declares) {
				c.Builds[i].Doubted = all.now
			}
		}
	}
	c.Builds = slices.DeleteFunc(c.Builds, isGone)
	return &c.Builds[slices.IndexFunc(c.Builds, own.Is)]
}

// isComparisonDue reports whether a build should compare the records with its functions.
func isComparisonDue(b *build, now time.Time) bool {
	last := b.Checked
	rested := now.Sub(last.Ended) >= restFactor*last.Ended.Sub(last.Began)
	switch {
	case now.Sub(b.Doubted) < SettleFor:
		return false
	case last.Ended.IsZero():
		return true
	case b.Doubted.After(last.Began):
		return rested || last.Waiting != nil
	}
	// Somebody may have mended what the status warns of.
	return !last.IsClean() && rested && now.Sub(last.Ended) >= CheckAfter
}

// isAuditDue reports whether a build should audit the table. That may take hours, so it makes way
// for the comparison of any build.
func (all *notes) isAuditDue(own *build) bool {
	return !own.Audited && !own.Checked.Ended.IsZero() && !all.isAnyComparisonDue()
}

// isAnyComparisonDue reports whether some build should compare the records.
func (all *notes) isAnyComparisonDue() bool {
	return slices.ContainsFunc(all.checks.Builds,
		func(b build) bool { return isComparisonDue(&b, all.now) })
}
