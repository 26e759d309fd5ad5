package consensus

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/transport"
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

// caller is the sender of one stream of requests.
type caller struct {
	transport.Peer
	surveyed atomic.Pointer[surveyed] // the last outcome of surveyCaller
}

type surveyed struct {
	toldLevel
	certain bool
}

// checkCaller refuses a request by which a program that is too old would take part. Requests for
// the view pass, so that a worker gets as far as a node, which tells it why it is refused.
func (c *Coordinator) checkCaller(ctx context.Context, from *caller, r wire.Request) error {
	switch r.Kind {
	case wire.AskPropose, wire.AskBeat, wire.AskServerID, wire.AskJoin:
	default:
		return nil
	}
	if knows := r.SenderLevel(); knows != 0 {
		return c.checkKnows(from.ID, knows)
	}
	// Up to v0.6, requests name no level.
	if err := c.checkKnows(from.ID, feature.Floor); err != nil {
		return err
	}
	if err := c.checkVoter(from.ID); err != nil {
		return err
	}
	s := from.surveyed.Load()
	if s == nil || !s.certain && time.Since(s.at) > probeInterval {
		s = c.surveyCaller(ctx, from.Peer)
		from.surveyed.Store(s)
		if err := c.checkKnows(from.ID, s.knows); err != nil {
			c.log.Warn("a node is refused", "peer", from.ID, "error", err)
		}
	}
	return c.checkKnows(from.ID, s.knows)
}

// surveyCaller asks a caller's node which level it knows. In doubt the caller is taken for v0.6.
func (c *Coordinator) surveyCaller(ctx context.Context, p transport.Peer) *surveyed {
	ctx, cancel := context.WithTimeout(ctx, c.stretch(c.Lease()/4))
	defer cancel()
	n, err := survey.Ask(ctx, c.opts.Transport, p, survey.NodeProtocol, survey.Decode[survey.Node])
	if err == nil {
		return &surveyed{toldLevel{n.MaxLevel, time.Now()}, true}
	}
	return &surveyed{toldLevel{feature.Floor, time.Now()}, false}
}
