package consensus

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/internal/feature"
)

// No node serves below feature.Floor. A coordinator shows no view of a lower level, and proposes
// nothing until it knows of a higher one. A leader raises the level before any other command.
//
// There is no way back from that, so it must not happen beside hosts that still run an earlier
// release. While one of those answers, this coordinator refuses its node and leaves the lead to
// them. It waits for no voter that is silent: floor_refuse.go keeps such a one out when it returns.

// show publishes a view, unless it is below the floor.
func show(views *cluster.Publisher, v cluster.View) {
	if v.Level >= feature.Floor {
		views.Publish(v)
	}
}

// level returns the highest feature level that this coordinator has seen its cluster at.
func (c *Coordinator) level() uint32 { return max(c.stored.Level, c.View().Level) }

// checkFloorAtOpen refuses to start a voter beside earlier releases that are below the floor. Raft
// has not written to the directory yet, and the caller has not opened its node.
func (c *Coordinator) checkFloorAtOpen(ctx context.Context) error {
	if c.store == nil {
		return nil
	}
	scratch := &fsm{views: new(cluster.Publisher), keep: func(cluster.ID) error { return nil }}
	_, servers, _ := raftnode.Replay(c.opts.Dir, c.store, scratch) // Raft reports the log's faults
	c.stored = scratch.latest()
	if c.stored.Level >= feature.Floor {
		return nil
	}
	voters := c.opts.Peers
	for _, s := range servers {
		voters = union(voters, []Peer{{ID: s.ID.Node(), Addr: s.Address.Peer().Addr}})
	}
	return errors.Join(c.checkFloor(c.askReleases(ctx, voters)), ctx.Err())
}

// watchFloor keeps belowFloor up to date until the cluster has reached the floor. The hosts of an
// earlier release may have been down when this one started.
func (c *Coordinator) watchFloor() {
	pause := c.opts.Timing.Heartbeat
	for c.sleep(pause); c.ctx.Err() == nil && c.View().Level < feature.Floor; c.sleep(pause) {
		if c.sawLowView.Load() || c.hasState() && c.stored.Level < feature.Floor {
			c.floorErr.Store(new(c.checkFloor(c.askReleases(c.ctx, c.known()))))
		}
	}
}

// belowFloor returns why this release cannot run in its cluster, or nil.
func (c *Coordinator) belowFloor() error {
	if err := c.floorErr.Load(); err != nil && c.View().Level < feature.Floor {
		return *err
	}
	return nil
}

// checkFloor returns an error if the answers show earlier releases in a cluster below the floor.
func (c *Coordinator) checkFloor(answers map[string]release) error {
	v := c.fsm.latest()
	if v.Version < c.stored.Version {
		v = c.stored
	}
	level, founded := v.Level, v.Version > 0
	var earlier []string
	var tooOld bool
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		r := answers[id]
		level, founded = max(level, r.level), founded || r.level > 0
		if r.knows < c.opts.level {
			earlier = append(earlier, id)
		}
		tooOld = tooOld || r.knows < feature.Floor
	}
	// A new cluster begins at the highest level that all its voters know.
	if len(earlier) == 0 || level >= feature.Floor || (!founded && !tooOld) {
		return nil
	}
	step := "run `kvctl level max`"
	if tooOld {
		step = "upgrade all hosts release by release to " + feature.FloorRelease +
			", each time with `kvctl level max`"
	}
	return fmt.Errorf("%w: %w: %q run an earlier release, and the cluster is below feature level "+
		"%d, which this release needs; start the earlier release here again, %s, and then upgrade "+
		"this host; or make a backup, stop all hosts and workers, and start this release on their "+
		"directories", cluster.ErrInvalid, cluster.ErrFeatureLevel, earlier, feature.Floor, step)
}

// levelToSet returns the feature level that a new leader has to set before all else, or 0. An old
// store goes only to the floor, which leaves the way back to the last release. A new cluster gets
// the highest level that its voters know.
func (c *Coordinator) levelToSet(ctx context.Context) (uint32, error) {
	v := c.fsm.latest()
	if v.Level >= feature.Floor {
		return 0, nil
	}
	asked := time.Now()
	answers := c.askReleases(ctx, c.known())
	if err := c.checkFloor(answers); err != nil {
		c.floorErr.Store(&err)
		c.leaveLeadToEarlier(answers)
		return 0, err
	}
	level := c.opts.level
	if v.Version > 0 {
		level = feature.Floor
	}
	for _, s := range c.raft().Servers() {
		id := s.ID.Node()
		r, answered := answers[id]
		switch {
		case id == c.opts.ID:
		case r.knows >= feature.Floor:
			level = min(level, r.knows)
		case answered, c.raft().AnsweredSince(s.ID, asked):
			return 0, fmt.Errorf("%w: %q", errReleaseUntold, id)
		}
	}
	return level, ctx.Err()
}

var errReleaseUntold = errors.New("a voter answers, and has not told its release yet")

// leaveLeadToEarlier asks a voter of an earlier release to lead, so that those go on serving.
func (c *Coordinator) leaveLeadToEarlier(answers map[string]release) {
	for _, s := range c.raft().Servers() {
		r, answered := answers[s.ID.Node()]
		if answered && r.knows < c.opts.level && c.raft().AskToLead(s) {
			return
		}
	}
}

// setFirstLevel commits the level that levelToSet has returned.
func (c *Coordinator) setFirstLevel(term uint64, level uint32) error {
	if level == 0 {
		return nil
	}
	was := c.fsm.latest()
	cmd, err := cluster.EncodeCommand(cluster.SetLevel{Level: level})
	if err == nil {
		err = c.apply(commandEntry(term, cmd))
	}
	if err != nil {
		return fmt.Errorf("raise the feature level: %w", err)
	}
	if was.Version > 0 {
		c.log.Info("the feature level has risen, and releases before "+feature.FloorRelease+
			" are refused", "from", was.Level, "feature_level", level)
	}
	return nil
}
