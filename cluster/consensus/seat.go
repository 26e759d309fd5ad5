package consensus

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
)

// A seat is a voter's ID in Raft. For a founder, and for a voter that AddVoter added, it is the
// node's ID. For a voter that came in by Options.Readmit, it is the node's ID and that of its disk.
// So to Raft, two disks of one node are two servers, and its own rules keep them apart: what a
// leader knows of the old disk's log says nothing about the new one, and the new disk does not find
// itself in the old lists of voters that it reads while it catches up.
//
// Both disks answer at one address. So each of Raft's connections names the seat that it is for,
// and any other disk refuses it.

const (
	seatMark = "#disk-"
	// seatLevel is the feature level from which all voters can read a seat with a disk.
	seatLevel = 3
)

// seatKey is set if this voter's seat names its disk. It holds the generation that gave the seat.
var seatKey = []byte("hessonite/seat")

func seatOf(id string, disk cluster.ID) raft.ServerID {
	return raft.ServerID(id + seatMark + hex.EncodeToString(disk[:]))
}

// splitSeat returns the node of a seat, and its disk, or zero if it names none.
func splitSeat(seat raft.ServerID) (id string, disk cluster.ID) {
	id = string(seat)
	i := strings.LastIndex(id, seatMark)
	if i < 0 {
		return id, disk
	}
	b, err := hex.DecodeString(id[i+len(seatMark):])
	if err != nil || len(b) != len(disk) {
		return id, disk
	}
	return id[:i], cluster.ID(b)
}

func nodeOf(seat raft.ServerID) string {
	id, _ := splitSeat(seat)
	return id
}

func diskOf(seat raft.ServerID) cluster.ID {
	_, disk := splitSeat(seat)
	return disk
}

// kept returns an ID from the stable store, or zero.
func (c *Coordinator) kept(key []byte) (id cluster.ID) {
	if c.store != nil {
		b, _ := c.store.Get(key) // it reads from memory
		copy(id[:], b)
	}
	return id
}

// seated reports whether this voter's seat names its disk.
func (c *Coordinator) seated() bool { return !c.kept(seatKey).IsZero() }

// seat returns this voter's ID in Raft.
func (c *Coordinator) seat() raft.ServerID {
	if c.seated() {
		return seatOf(c.opts.ID, c.disk())
	}
	return raft.ServerID(c.opts.ID)
}

// servers returns the latest list of voters in this voter's log.
func (c *Coordinator) servers() []raft.Server {
	return c.raft().GetConfiguration().Configuration().Servers
}

// listed returns the entry of a node in this voter's log, or false if there is none.
func (c *Coordinator) listed(id string) (raft.Server, bool) {
	list := c.servers()
	if i := slices.IndexFunc(list, func(s raft.Server) bool { return nodeOf(s.ID) == id }); i >= 0 {
		return list[i], true
	}
	return raft.Server{}, false
}

// own returns this voter's entry in its log. That of another disk of its node does not count.
func (c *Coordinator) own() (raft.Server, bool) {
	s, listed := c.listed(c.opts.ID)
	return s, listed && s.ID == c.seat()
}

// takeSeat starts Raft anew, under the seat that the leader of a generation has given to this disk.
func (c *Coordinator) takeSeat(generation cluster.ID) error {
	return c.restartRaft(func() error {
		switch now := c.fsm.current(); {
		case now.IsZero(): // its entries, if any, may be of a founding that came to nothing
			return c.store.startOver(seatKey, generation[:])
		case now == generation:
			return c.store.Set(seatKey, generation[:])
		}
		return nil
	})
}

// restartRaft changes this voter's seat. Raft cannot change its ID while it runs. If that fails,
// the voter stops.
func (c *Coordinator) restartRaft(changeSeat func() error) error {
	resume := c.askAlone()
	if resume == nil {
		return cluster.ErrClosed
	}
	defer resume()
	c.layer.dismiss()
	err := c.raft().Shutdown().Error()
	if err == nil {
		err = changeSeat()
	}
	if err == nil {
		c.fsm.view.Store(nil) // Raft applies the log again
		c.fsm.limit.Store(0)
		err = c.startRaft()
	}
	if err != nil {
		c.loseDisk(err)
		return fmt.Errorf("take the new seat: %w", err)
	}
	notify(c.restarted)
	c.layer.admit()
	return nil
}

// notify leaves a signal in a channel with room for one.
func notify(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
