package consensus

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/feature"
)

// The level rises without the programs that are down, and those do not notice that it is above
// what they know. So the others keep them out: such a voter gets no log and no vote, and such a
// node is neither announced nor given a lease.

// checkKnows refuses a program that does not know the cluster's level. The error matches
// cluster.ErrInvalid, because every release logs that when its node is refused.
func (c *Coordinator) checkKnows(id cluster.NodeID, knows uint32) error {
	level := c.level()
	if knows >= level || level < feature.Floor {
		return nil
	}
	return fmt.Errorf("%w: %w: %q runs a release that is too old: the cluster is at feature "+
		"level %d, which never goes down; start the release of the other hosts there, on the same "+
		"directory", cluster.ErrInvalid, cluster.ErrFeatureLevel, id, level)
}

// checkVoter refuses a voter that has lately introduced itself with too low a level.
func (c *Coordinator) checkVoter(id cluster.NodeID) error {
	if knows, told := c.older.levelOf(string(id)); told {
		return c.checkKnows(id, knows)
	}
	return nil
}

// noteVoter takes the introduction of a voter, and refuses one that is too old. That one then
// repeats it several times a second, so a voter that restarts soon hears of it too.
func (c *Coordinator) noteVoter(i introduction) error {
	_, before := c.older.levelOf(i.id)
	c.older.note(i.id, i.level)
	err := c.checkKnows(cluster.NodeID(i.id), i.level)
	if err != nil && !before {
		c.log.Warn("a voter is refused", "voter", i.id, "error", err)
	}
	return err
}

// olderVoters holds the levels of the voters that know less than this program.
type olderVoters struct {
	mu   sync.Mutex
	last map[string]toldLevel
}

type toldLevel struct {
	knows uint32
	at    time.Time
}

// isStale allows for a voter that was upgraded, and stands by without introducing itself.
func (t toldLevel) isStale() bool { return time.Since(t.at) > 2*probeInterval }

func (o *olderVoters) note(id string, knows uint32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.last, func(of string, t toldLevel) bool { return of == id || t.isStale() })
	if knows >= cluster.MaxLevel {
		return
	}
	if o.last == nil {
		o.last = map[string]toldLevel{}
	}
	o.last[id] = toldLevel{knows, time.Now()}
}

func (o *olderVoters) levelOf(id string) (knows uint32, told bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	t, told := o.last[id]
	return t.knows, told && !t.isStale()
}

// checkCaller refuses a request by which a program that is too old would take part. Requests for
// the view pass, so that a worker gets as far as a node, which tells it why it is refused.
func (c *Coordinator) checkCaller(from cluster.NodeID, r wire.Request) error {
	switch r.Kind {
	case wire.AskPropose, wire.AskBeat, wire.AskServerID, wire.AskJoin:
		// Requests of releases before v0.7 name no level, which counts as 0.
		return c.checkKnows(from, r.SenderLevel())
	}
	return nil
}
