package kvtable

import (
	"errors"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

// This file lets a call through Node.Reader see one moment. It takes the first of three ways that
// succeeds:
//
//  1. On the primary it reads as it would anyway, and the log shows that its table has not changed.
//  2. A page runs once as an optimistic transaction, on the host's copy if there is one.
//  3. It takes a snapshot. That comes last, because it makes writers save what they overwrite,
//     and across groups holds them for a round trip.

// maxLosses is how many snapshots in a row a call may lose without any progress.
const maxLosses = 8

// moments is nil for a Reader that is of one moment by itself, or accepts old answers.
type moments = hook.Moments[kv.Reader]

// reach is what a call may read.
type reach struct {
	hook.Scope
	// isPage says that it reads little. A primary keeps all that a transaction reads, and any write
	// to that makes it void. That pays for a page, but not for whole ranges.
	isPage bool
}

// reachOf takes an ID, a key or a prefix in the partition that the call reads, or the zero Key.
func (t *table) reachOf(home coreKey, isPage bool) reach {
	in := reach{hook.Scope{Prefix: t.keys.Prefix}, isPage}
	if t.keys.Partitioned {
		in.Home = t.keys.Stored(firstPart(home))
	}
	return in
}

// atOneMoment calls read until its reads through r were of one moment. Each call must replace all
// that the one before has found.
func (in reach) atOneMoment(r kv.Reader, read func(kv.Reader) error) error {
	ways := doorOf(r).Moments()
	if ways == nil {
		return read(r)
	}
	if done, err := in.try(ways, read); done {
		return err
	}
	return in.inSnapshots(ways, read, new(0))
}

// try calls read in the ways that cost writers nothing. If it returns false, the caller drops what
// read has found.
func (in reach) try(ways moments, read func(kv.Reader) error) (done bool, _ error) {
	var failed error
	attempt := func(r kv.Reader) { failed = read(r) }
	if ways.TryHere(in.Scope, attempt) {
		return true, failed
	}
	if kv.Retryable(failed) { // another way would wait for the same primary
		return true, failed
	}
	if !in.isPage {
		return false, nil
	}
	done, err := ways.TryTransaction(in.Scope, attempt)
	if err != nil {
		return true, err
	}
	return done, failed
}

// inSnapshots calls read with a snapshot, and with a later one whenever it has lost that. progress
// points to a number that read raises for what it need not read again.
func (in reach) inSnapshots(ways moments, read func(kv.Reader) error, progress *int) error {
	for losses := 1; ; losses++ {
		before := *progress
		err := ways.Snapshot(in.Scope, read)
		if *progress > before {
			losses = 0
		}
		if !errors.Is(err, kv.ErrVersionGone) || losses == maxLosses {
			return err
		}
	}
}
