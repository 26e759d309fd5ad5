package consensus

import (
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
)

// serverIDKey is set if this voter's server ID names its disk. It holds the generation that gave
// the server ID.
var serverIDKey = []byte("hessonite/seat")

// storedID returns an ID from the stable store, or zero.
func (c *Coordinator) storedID(key []byte) (id cluster.ID) {
	if c.store != nil {
		b, _ := c.store.Get(key) // it reads from memory
		copy(id[:], b)
	}
	return id
}

// idNamesDisk reports whether this voter's server ID names its disk.
func (c *Coordinator) idNamesDisk() bool { return !c.storedID(serverIDKey).IsZero() }

// serverID returns this voter's ID in Raft.
func (c *Coordinator) serverID() serverid.ID {
	if c.idNamesDisk() {
		return serverid.WithDisk(c.opts.ID, c.disk())
	}
	return serverid.ID(c.opts.ID)
}

// listed returns the entry of a node in this voter's log, or false if there is none.
func (c *Coordinator) listed(id string) (raftnode.Server, bool) {
	list := c.raft().Servers()
	if i := slices.IndexFunc(list,
		func(s raftnode.Server) bool { return s.ID.Node() == id }); i >= 0 {
		return list[i], true
	}
	return raftnode.Server{}, false
}

// own returns this voter's entry in its log. That of another disk of its node does not count.
func (c *Coordinator) own() (raftnode.Server, bool) {
	s, listed := c.listed(c.opts.ID)
	return s, listed && s.ID == c.serverID()
}

// takeServerID starts Raft anew, under the server ID that the leader of a generation has given to
// this disk.
func (c *Coordinator) takeServerID(generation cluster.ID) error {
	return c.restartRaft(func() error {
		switch now := c.fsm.current(); {
		case now.IsZero(): // its entries, if any, may be of a bootstrap that came to nothing
			return c.store.Reset(serverIDKey, generation[:])
		case now == generation:
			return c.store.Set(serverIDKey, generation[:])
		}
		return nil
	})
}

// restartRaft changes this voter's server ID. Raft cannot change its ID while it runs. If that
// fails, the voter stops.
func (c *Coordinator) restartRaft(changeID func() error) error {
	resume := c.raft().Pause()
	if resume == nil {
		return cluster.ErrClosed
	}
	defer resume()
	c.layer.Dismiss()
	err := c.raft().Shutdown()
	if err == nil {
		err = changeID()
	}
	if err == nil {
		c.fsm.view.Store(nil) // Raft applies the log again
		c.fsm.limit.Store(0)
		err = c.raft().Start()
	}
	if err != nil {
		c.loseDisk(err)
		return fmt.Errorf("take the new server ID: %w", err)
	}
	notify(c.restarted)
	c.layer.Admit()
	return nil
}

// notify leaves a signal in a channel of capacity one.
func notify(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
