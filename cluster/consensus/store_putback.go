package consensus

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/membership"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
)

// A voter that was put back has forgotten votes and acknowledgements, so it gives up its server ID.
// Its log is what a voter would have that was down since the copy was made, so it keeps that. It
// draws a new ID for its disk, and comes in as a new disk does: see member_readmit.go.

// putBackKey is set from then until the voter has a vote again.
var putBackKey = []byte("hessonite/put-back")

// putBackFinding is the finding that this voter was put back.
type putBackFinding struct {
	error
	generation cluster.ID
	server     serverid.ID // that it had
}

func (f putBackFinding) Unwrap() error { return f.error }

func (c *Coordinator) wasPutBack() bool { return !c.storedID(putBackKey).IsZero() }

func (c *Coordinator) errPutBack() error {
	next := "the voter waits for the others to admit it"
	if !c.opts.comesBack() {
		next = c.opts.remedy()
	}
	return fmt.Errorf("%w: %s was put back to an earlier copy; %s", ErrDamaged, c.opts.Dir, next)
}

// notePutBack silences this voter at once, until dropServerID has run.
func (c *Coordinator) notePutBack(g cluster.ID, server serverid.ID) error {
	err := c.errPutBack()
	before, after := c.notice(membership.FoundPutBack, putBackFinding{err, g, server})
	if after.Seat != before.Seat {
		c.log.Warn("this voter has stored more than its directory holds, and gives up its vote",
			"error", err)
		notify(c.wake)
	}
	return err
}

// dropServerID starts Raft anew, under a server ID that no log lists yet.
func (c *Coordinator) dropServerID(finding error) error {
	e, _ := errors.AsType[putBackFinding](finding)
	if e.server != c.serverID() { // two voters reported it at the same time
		c.notice(membership.DroppedID, e.error)
		return nil
	}
	return c.restartRaft(func() error {
		disk := newDisk(originOf(c.disk()))
		err := c.store.SetAll(map[string][]byte{string(diskKey): disk[:],
			string(serverIDKey): e.generation[:], string(putBackKey): disk[:]})
		c.unlistedAt.Store(nil)
		c.notice(membership.DroppedID, e.error)
		return err
	})
}

// regainServerID asks for a server ID in place of the one that this voter has dropped.
func (c *Coordinator) regainServerID() error {
	c.introduce(false)
	if !c.opts.comesBack() {
		c.sleep(c.stepTimeout()) // AddVoter may still add it
		return nil
	}
	if !c.readmits() {
		ctx, cancel := context.WithTimeout(c.ctx, c.stepTimeout())
		defer cancel()
		list, err := c.Voters(ctx)
		if err != nil {
			return err
		}
		if !lists(list, c.opts.ID) { // it stood in for a peer, and is no longer needed
			return c.store.Set(putBackKey, nil)
		}
	}
	return c.requestAdmission(true)
}
