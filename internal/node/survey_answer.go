package node

import (
	"errors"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/txn"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

const (
	protoSurvey                        = survey.NodeProtocol
	protoSurveyView transport.Protocol = "survey-view"
)

// answerSurveys answers the surveys of other nodes, until remove is called.
func (n *Node) answerSurveys(t transport.Transport) (remove func()) {
	state := survey.Serve(t, protoSurvey, func() []byte { return survey.Encode(n.describe()) })
	view := survey.Serve(t, protoSurveyView, func() []byte { return cluster.EncodeView(n.View()) })
	return func() {
		state()
		view()
	}
}

// describe returns this node's answer to a survey.
func (n *Node) describe() survey.Node {
	s := n.Status()
	d := survey.Node{
		Incarnation: s.Incarnation, URL: n.cfg.StatusURL, MaxLevel: cluster.MaxLevel,
		View: s.ViewVersion, CertExpires: s.CertExpires, Generation: n.generation(),
		State: s.Machine.State.String(), Age: time.Since(s.Since), Reason: survey.Text(s.Cause),
		GaveUp: s.Machine.State == replica.Unassigned && errors.Is(s.Cause, errJoinTimeout),
		Group:  s.Machine.Group, Epoch: s.Machine.Epoch, GivenAway: unionOf(s.GivenAway),
		Linked: s.Link.Up, SyncErr: survey.Text(s.Sync.Err),
		Holds: s.Holds, HoldsEpoch: s.HoldsEpoch, LSN: s.LSN,
		Keys: s.Engine.Entries, Bytes: s.Engine.LiveBytes,
		DiskFree: s.Engine.DiskFree, DiskBytes: s.Engine.DiskBytes,
		DiskLow: s.DiskLow(), DiskFull: s.Engine.DiskFull,
		Changes: n.changes.recent(), Damage: survey.Text(s.Damage), KeyID: s.KeyID,
		Delay: s.Delay, Starved: s.Delay >= StarvedFrom, Trouble: s.Trouble, Renewal: s.Renewal,
		Index: s.Index.State.String(), IndexPercent: s.Index.Percent(),
		Transactions: describeTransactions(s.Transactions), Archive: s.Archive,
		Progress: n.LongTasks.list(), JustOpened: n.opened.Elapsed() < survey.JustOpenedFor,
	}
	d.Overload, d.OverloadPeer = string(s.Overload.Cause), s.Overload.Peer
	d.ClockOffset, d.ClockDispute = s.Clock.Offset, s.Clock.Dispute
	d.WrongClocks = n.cfg.Time.WrongCallers()
	n.describeService(&d)
	d.OlderCaller, d.OlderAge = n.Peers.OlderCaller()
	if t, ok := n.cfg.Transport.(transport.StatsProvider); ok {
		d.Unprotected = t.Stats().Unprotected
	}
	for _, r := range s.Replicas {
		d.Replicas = append(d.Replicas, survey.Replica{Store: r.Store, InSync: r.InSync,
			Linked: r.Linked, Lag: int64(r.Lag), LagBytes: r.LagBytes, LagTime: r.LagTime(),
			IndexAwaited: r.IndexAwaited, Sidelined: r.Sidelined,
			Cause: r.Cause, Recall: r.Recall, Distance: r.Distance, Far: r.Far})
	}
	if s.Sync.Running {
		d.Sync = &survey.Sync{Percent: s.Sync.Percent, Left: s.Sync.ETA}
	}
	if c, ok := n.cfg.Cache(); ok {
		u := c.Usage()
		d.Kept, d.Limit = u.Kept, c.Budget().Limit()
		if u.Evictable == 0 {
			d.Kept = c.Held() - u.Tombstones - u.ScanIndexes // with the hash table
		}
	}
	if n.cfg.Plan != nil && n.cfg.ID.Host() == string(n.cfg.ID) {
		d.Plan = n.cfg.Plan()
	}
	return d
}

func describeTransactions(s txn.Stats) *survey.Transactions {
	return &survey.Transactions{Calls: s.Calls, Conflicts: s.Conflicts, Retries: s.Retries,
		Runs: s.Runs, Intents: s.Intents, Decisions: s.Decisions,
		OldestIntent: s.Oldest, OldestHome: s.OldestHome}
}

func (n *Node) generation() cluster.ID {
	if c, ok := n.coord.(interface{ Generation() cluster.ID }); ok {
		return c.Generation()
	}
	return cluster.ID{}
}

// describeService goes by what admits requests, and not by the view or the state.
func (n *Node) describeService(d *survey.Node) {
	s := n.state.Serving.Load()
	if s == nil || !n.lease.HeldBy(s.Term) {
		return
	}
	d.Need = n.cfg.Need()
	d.Reads, d.Lacks = s.Slots.Set(), max(0, d.Need-s.Term.Copies(n.cfg.Hosted))
	if s.Write {
		d.Writes = s.Writable.Set()
	}
}
