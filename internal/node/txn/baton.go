package txn

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
)

// This file tells when a call takes and passes the baton of a busy key: see conflict.Hold. A call
// keeps it from one optimistic run to the next, and has none while it takes locks.

// holdFor returns the Hold of the next run, or nil if that takes no batons.
func (c *call) holdFor(mode conflict.Mode) *conflict.Hold {
	if c.readOnly || mode != conflict.Optimistic {
		c.hold.Pass()
		return nil
	}
	if c.hold == nil {
		c.hold = c.svc.Busy.NewHold()
	}
	c.hold.Works()
	return c.hold
}

// noteEnd reports what the last run has written. A function that returns an error has only read.
func (c *call) noteEnd(tx *Tx, err error) {
	if tx.spoiled() == nil {
		c.hold.Committed(func(key string) bool { return err == nil && tx.hasWritten(key) })
	}
}

// awaitBaton comes before a read of keys.
func (tx *Tx) awaitBaton(wanted []wantedKey) error {
	if tx.hold == nil || len(wanted) == 0 {
		return nil
	}
	keys := make([]storage.Key, 0, 16)
	for _, k := range wanted {
		keys = append(keys, k.Key)
	}
	tx.hold.Waits()
	hasRead := tx.id.N > 0 || tx.ranges > 0 || tx.keys.asked > len(keys)
	return tx.hold.Take(tx.ctx, tx.svc.Table, keys, hasRead)
}

// passBatonUnlessHere comes before a read at the primary of a slot. Nobody should wait for its
// round trip.
func (tx *Tx) passBatonUnlessHere(slot cluster.Slot) {
	if tx.hold != nil && !tx.svc.isHere(slot) {
		tx.hold.Pass()
	}
}

// passBatonWith passes the baton as soon as the next holder can no longer read too early, or commit
// before this run. At a copy, that of a written key stays until the commit is answered.
func (tx *Tx) passBatonWith(commit *request.Run, home cluster.Slot) {
	switch key := tx.hold.Key(); {
	case key == "":
	case tx.svc.isHere(home):
		commit.Logged = tx.hold.Pass
	case !tx.hasWritten(key):
		tx.hold.Pass()
	}
}

func (tx *Tx) hasWritten(key string) bool {
	tx.indexWrites()
	k := tx.keys.byKey[key]
	return k != nil && k.last != noOp
}
