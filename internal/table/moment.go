package table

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

// Moments is nil for a Reader that is of one moment by itself, or accepts old answers.
type Moments = hook.Moments[kv.Reader]

// Reach is what a call may read.
type Reach struct {
	hook.Scope
	// isPage says that it reads little. A primary keeps all that a transaction reads, and any write
	// to that makes it void. That pays for a page, but not for whole ranges.
	isPage bool
}

// ReachOf returns the Reach of a call on the table. home is an ID, a key or a prefix in the
// partition that the call reads, or the zero Key.
func (t *Table) ReachOf(home Key, isPage bool) Reach {
	in := Reach{hook.Scope{Prefix: t.Keys.Prefix}, isPage}
	if t.Keys.Partitioned {
		in.Home = t.Keys.Stored(FirstPart(home))
	}
	return in
}

// AtOneMoment calls read until its reads through r were of one moment. Each call must replace all
// that the one before has found.
func (in Reach) AtOneMoment(r kv.Reader, read func(kv.Reader) error) error {
	ways := DoorOf(r).Moments()
	if ways == nil {
		return read(r)
	}
	done, err := in.Try(ways, read)
	if done {
		return err
	}
	return in.InSnapshots(ways, read, new(0))
}

// Try calls read in the ways that cost writers nothing. If it returns false, the caller drops what
// read has found.
func (in Reach) Try(ways Moments, read func(kv.Reader) error) (done bool, _ error) {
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

// InSnapshots calls read with a snapshot, and with a later one whenever it has lost that. progress
// points to a number that read raises for what it need not read again.
func (in Reach) InSnapshots(ways Moments, read func(kv.Reader) error, progress *int) error {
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
