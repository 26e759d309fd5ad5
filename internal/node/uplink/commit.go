package uplink

import (
	"slices"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
)

// lastCommit is the last commit point that this node has heard of or, as a primary, has reported.
type lastCommit struct {
	disk storage.Durable // keeps it across restarts; nil in memory

	mu    sync.Mutex // taken before the engine's lock of the point
	point storage.CommitPoint
}

func (c *lastCommit) load(disk storage.Durable) {
	c.disk = disk
	if disk != nil {
		c.point = disk.CommitPoint()
	}
}

// Note takes the commit point of a beat. The store must be a prefix of the sender's history. A new
// primary reports 0 until its members have answered.
func (c *lastCommit) Note(m *wire.Beat) {
	p := storage.CommitPoint{Group: m.Group, Epoch: m.Epoch, LSN: m.Commit}
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.LSN == 0 || p.Group == c.point.Group && p.Epoch == c.point.Epoch && p.LSN <= c.point.LSN {
		return
	}
	c.point = p
	if c.disk != nil {
		c.disk.SetCommitPoint(p)
	}
}

// In returns the LSN of the point, or 0 if the point is of another group.
func (c *lastCommit) In(g cluster.GroupID) cluster.LSN {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.point.Group != g {
		return 0
	}
	return c.point.LSN
}

// MissingIn returns how many LSNs of committed records the base has and the primary lacks. It
// returns 0 if an operator may have given them up.
//
// A point of another group does not count. The members that leave in a split may have heard of
// records that concern only the shards that stayed.
func (c *lastCommit) MissingIn(ans *wire.Answer, base storage.Base) uint64 {
	c.mu.Lock()
	p := c.point
	c.mu.Unlock()
	if p.Group != ans.Group || base.History.Group != ans.Group || len(base.History.Reigns) == 0 ||
		!ans.History.UnforcedSince(p.Epoch) {
		return 0
	}
	// Damage may have taken the base back to before the term of the point, and to records that this
	// term has dropped. A primary that knows the term has all that was committed before it.
	if !hasEpoch(base.History, p.Epoch) && hasEpoch(ans.History, p.Epoch) {
		return 0
	}
	committed := min(p.LSN, base.LSN)
	return uint64(committed - ans.History.Common(base.History, ans.End, committed))
}

func hasEpoch(h cluster.History, e cluster.Epoch) bool {
	return slices.ContainsFunc(h.Reigns, func(r cluster.Reign) bool { return r.Epoch == e })
}
