package node

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/clock/clustertime"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/sender"
	"github.com/hessonite/kv/internal/node/txn"
	"github.com/hessonite/kv/internal/node/uplink"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// counters are the numbers of events that Status reports.
type counters struct {
	staleEvents, transitions atomic.Uint64
	flaps                    flaps
	// By state.
	entered [replica.Closed + 1]atomic.Uint64
}

// moved counts a transition of the state machine.
func (c *counters) moved(from, to replica.State) {
	c.transitions.Add(1)
	if from != to {
		c.entered[to].Add(1)
	}
}

func (c *counters) statesEntered() map[replica.State]uint64 {
	out := make(map[replica.State]uint64, len(c.entered))
	for i := range c.entered {
		out[replica.State(i)] = c.entered[i].Load()
	}
	return out
}

// ReplicaStatus is one replica as its primary sees it.
type ReplicaStatus struct {
	Node     cluster.NodeID
	Store    cluster.StoreID
	InSync   bool
	Linked   bool
	LSN      cluster.LSN
	Lag      uint64 // records
	LagBytes int64
	LastAck  time.Time

	IndexAwaited bool
	Sidelined    bool            // it is kept out of the set, although it follows
	Cause        cluster.Ailment // why it is kept out
	Recall       time.Duration   // how long it would need for its backlog, if it is kept out
	Distance     time.Duration   // the shortest round trip that was seen to its host
	Far          bool            // it is in sync, and every write waits for that distance
}

// LagTime returns the time since the replica's last acknowledgement, if it is behind.
func (r ReplicaStatus) LagTime() time.Duration {
	if r.Lag == 0 || !r.Linked {
		return 0
	}
	return time.Since(r.LastAck)
}

// Status describes the node. Its state and cause are of one moment; other stats may be a little
// later.
type Status struct {
	ID            cluster.NodeID
	Worker        bool
	Incarnation   cluster.Incarnation
	Store         cluster.StoreID
	Machine       replica.Machine
	Since         time.Time
	Cause         error
	Damage        error
	CanRead       bool
	CanWrite      bool
	GroupName     string
	Slots         int
	LSN, Commit   cluster.LSN
	Primary       cluster.NodeID
	PrimaryAddr   string
	Link          uplink.Status
	Sync          checkpoint.Stats
	Replicas      []ReplicaStatus
	Engine        storage.Stats
	Index         storage.IndexStatus
	Transactions  txn.Stats
	Archive       *survey.Archive
	Clock         clustertime.Status
	Overload      admit.Status
	LogBytes      int64
	LogShipped    int64 // LogBytes without what the engine has yet to commit
	LogFloor      cluster.LSN
	StaleEvents   uint64
	StaleMessages uint64
	Transitions   uint64
	Flaps         uint64
	Entered       map[replica.State]uint64
	SyncsLog      uint64
	SyncsDelta    uint64
	SyncsFull     uint64
	SyncsDone     uint64
	SyncsFailed   uint64
	DroppedTail   uint64
	Evicted       int64
	Expired       int64
	CertExpires   time.Time
	KeyID         string
	ViewVersion   uint64
	WriteRate     int64           // bytes per second that writers are limited to; 0: no limit
	Delay         time.Duration   // the scheduling delay of this process
	Sidelined     bool            // it is kept out of the set, and would serve if recalled
	Trouble       cluster.Ailment // of this node, also if the view does not show it
	Renewal       time.Duration   // how long a renewal of the lease usually takes
	SplitStatus
}

// DiskLow reports whether the disk is full, or soon may be. Compactions need space in proportion to
// the data.
func (s *Status) DiskLow() bool {
	e := &s.Engine
	return e.DiskFull || e.DiskFree > 0 && e.DiskFree < 1<<30+e.DiskBytes/4
}

// Overload returns where the requests are counted that the node turns away.
func (n *Node) Overload() *admit.Record { return &n.state.Overload }

func (n *Node) certExpires() time.Time {
	if t, ok := n.cfg.Transport.(transport.StatsProvider); ok {
		return t.Stats().CertificateExpires
	}
	return time.Time{}
}

// Status returns the node's status. It holds no lock for long.
func (n *Node) Status() Status {
	snap := n.state.Load()
	v := n.coord.View()
	base := n.engine.Base()
	s := Status{ID: n.cfg.ID, Incarnation: n.inc, Store: n.state.Member().Store,
		Machine: snap.Machine, Since: snap.Since, Cause: snap.Cause,
		LSN: base.LSN, Engine: n.engine.Stats(), ViewVersion: v.Version,
		Index: n.engine.Index(), Delay: n.cfg.Delays().Own, Worker: n.cfg.Worker}
	if n.disk != nil {
		s.Damage = n.disk.Damage()
	}
	floor, end := n.ring.Bounds()
	s.LogFloor = floor
	s.LogBytes = n.ring.Size()
	s.LogShipped = n.ring.ShippedSize()
	serving := n.state.Serving.Load()
	s.CanRead = serving != nil
	// A node that was stopped or suspended may not have noticed yet that its lease is over.
	s.CanWrite = serving != nil && serving.Write && n.lease.HeldBy(serving.Term)
	c := &n.counters
	sent := &n.sender.Counts
	received := &n.receiver.Counts
	s.StaleEvents = c.staleEvents.Load()
	s.StaleMessages = sent.StaleMessages.Load() + received.StaleMessages.Load()
	s.Transitions, s.Flaps = c.transitions.Load(), c.flaps.count.Load()
	s.SyncsLog = sent.Log.Load()
	s.SyncsDelta = sent.Delta.Load()
	s.SyncsFull = sent.Full.Load()
	s.SyncsDone, s.SyncsFailed = received.Done.Load(), received.Failed.Load()
	s.DroppedTail, s.Entered = received.DroppedTail.Load(), c.statesEntered()
	s.Evicted, s.Expired = n.Writes.Evicted(), n.Writes.Expired()
	s.KeyID, s.Overload = n.cfg.KeyID, n.state.Overload.Status()
	s.CertExpires, s.Transactions = n.certExpires(), n.Transactions.Stats()
	s.Archive, s.Clock = n.Archives.worst(n.cfg.Time.Latest()), n.cfg.Time.Status()
	s.Trouble, s.Renewal = n.health.found.Load().Trouble, n.lease.Renewal()
	g, ok := v.Groups[snap.Machine.Group]
	if ok {
		s.GroupName, s.Slots = g.Name, g.Slots.Len()
		s.Primary, s.PrimaryAddr = g.Primary.Node, v.Nodes[g.Primary.Node].Addr
	}
	if why := g.Copied(); why != nil && snap.Machine.State != replica.Failed {
		s.Cause = why
	}
	switch info := snap.Machine.Info(); {
	case info.Role == replica.RolePrimary && snap.Term != nil:
		s.LSN, s.Commit = end, snap.Term.Committed()
		s.Replicas = n.replicas(g, snap.Term, end)
		if l := snap.Term.WriteLimit.Load(); l != nil {
			s.WriteRate = l.Rate()
		}
	case info.Role == replica.RoleReplica:
		s.Commit = min(n.link.Commit(), base.LSN)
		s.Sidelined = n.health.standsBy(g, snap.Machine)
	}
	s.Link = n.link.Status()
	lastTerm, _ := base.History.Last()
	s.Holds, s.HoldsEpoch = base.History.Group, lastTerm.Epoch
	n.Operator.describeSplit(&s, g, snap.Term)
	s.Sync = n.receiver.Progress()
	return s
}

// replicas returns the other members of the group as their primary sees them. A member counts as in
// sync only when this node's writes wait for it, which is a moment after the view shows it.
func (n *Node) replicas(g cluster.Group, term *insync.Term, end cluster.LSN) []ReplicaStatus {
	linked := map[cluster.MemberID]*sender.Session{}
	for _, s := range n.sender.Sessions() {
		linked[s.Member] = s
	}
	var out []ReplicaStatus
	for _, m := range g.Members {
		if m.MemberID == g.Primary {
			continue
		}
		r := ReplicaStatus{Node: m.Node, Store: m.Store,
			InSync: m.InSync && term.Counts(m.MemberID)}
		a := term.Absence(m.MemberID)
		if !r.InSync {
			r.Sidelined, r.Cause = a.StandsIn, a.Cause
			backlog := n.health.found.Load().backlogs[m.Node]
			r.Recall = backlog.RecallTime()
		}
		r.Distance = n.linkTo(m.Node).Distance
		r.Far = r.InSync && slices.Contains(n.health.found.Load().Far, m.MemberID)
		if s := linked[m.MemberID]; s != nil {
			r.Linked, r.IndexAwaited = true, s.IndexAwaited()
			r.LSN, r.LagBytes, r.LastAck = s.Position()
			r.Lag = uint64(max(end, r.LSN) - r.LSN)
		} else {
			r.Lag = uint64(end)
		}
		out = append(out, r)
	}
	slices.SortFunc(out, func(a, b ReplicaStatus) int {
		if a.Node < b.Node {
			return -1
		}
		return 1
	})
	return out
}
