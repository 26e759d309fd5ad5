package consensus

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
)

// A voter that was put back has forgotten votes and acknowledgements, so it gives up its seat. Its
// log is what a voter would have that was down since the copy was made, so it keeps that. It draws
// a new ID for its disk, and comes in as a new disk does: see readmit.go.

// putBackKey is set from then until the voter has a vote again.
var putBackKey = []byte("hessonite/put-back")

// exposure is the finding that this voter was put back.
type exposure struct {
	generation cluster.ID
	seat       raft.ServerID // that it had
}

func (c *Coordinator) wasPutBack() bool { return !c.kept(putBackKey).IsZero() }

func (c *Coordinator) errPutBack() error {
	next := "the voter waits for the others to admit it"
	if !c.opts.comesBack() {
		next = c.opts.remedy()
	}
	return fmt.Errorf("%w: %s was put back to an earlier copy; %s", ErrDamaged, c.opts.Dir, next)
}

// expose silences this voter at once, until leaveSeat has run.
func (c *Coordinator) expose(g cluster.ID, seat raft.ServerID) error {
	err := c.errPutBack()
	if c.exposed.CompareAndSwap(nil, &exposure{g, seat}) {
		c.log.Warn("this voter has stored more than its directory holds, and gives up its vote",
			"error", err)
		c.damage.Store(&err)
		notify(c.stir)
	}
	return err
}

// leaveSeat starts Raft anew, under a seat that no log lists yet.
func (c *Coordinator) leaveSeat(e *exposure) error {
	if e.seat != c.seat() { // two witnesses spoke at the same time
		c.exposed.Store(nil)
		return nil
	}
	return c.restartRaft(func() error {
		disk := newDisk(originOf(c.disk()))
		err := c.store.setAll(map[string][]byte{string(diskKey): disk[:],
			string(seatKey): e.generation[:], string(putBackKey): disk[:]})
		c.removed.Store(nil)
		c.seatless.Store(nil)
		c.exposed.Store(nil)
		return err
	})
}

// regainSeat asks for a seat in place of the one that this voter has left.
func (c *Coordinator) regainSeat() error {
	c.introduce(false)
	if !c.opts.comesBack() {
		c.rest(c.patience()) // AddVoter may still add it
		return nil
	}
	if !c.readmits() {
		ctx, cancel := context.WithTimeout(c.ctx, c.patience())
		defer cancel()
		list, err := c.Voters(ctx)
		if err != nil {
			return err
		}
		if !lists(list, c.opts.ID) { // it stood in for a peer, and is no longer needed
			return c.store.Set(putBackKey, nil)
		}
	}
	return c.comeIn(true)
}
