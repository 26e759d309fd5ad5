package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

// Node is the part of a node that the handlers use.
type Node interface {
	Status() kv.Status
	View() cluster.View
	Observe(func(replica.Transition)) (cancel func())
}

var _ Node = (*kv.Node)(nil)

// Snapshot is the state of a node at one moment.
type Snapshot struct {
	Status kv.Status
	View   cluster.View
	Now    time.Time

	// The probes do without the rest.
	MinInSync int
	Quorum    *cluster.Quorum // nil: there are no voters, or nothing is known of them
}

// SyncAdvances reports whether a sync runs that the primary has accepted.
func (p Snapshot) SyncAdvances() bool {
	phase := p.Status.Phase
	return phase == replica.Receiving || phase == replica.CatchingUp || phase == replica.Installing
}

// SyncError returns the error of the last sync, unless the node has got past it.
func (p Snapshot) SyncError() error {
	if p.Status.Role == replica.RolePrimary || p.Status.State == replica.Following ||
		p.SyncAdvances() {
		return nil
	}
	return p.Status.Sync.Err
}

// LacksMembers reports whether a primary has too few members in sync to take writes.
func (p Snapshot) LacksMembers() bool {
	members := 1
	for _, r := range p.Status.Replicas {
		if r.InSync {
			members++
		}
	}
	return members < p.MinInSync
}

// TakeSnapshot returns what a node knows without asking others. It sets no MinInSync or Quorum.
func TakeSnapshot(n Node) Snapshot {
	return Snapshot{Status: n.Status(), View: n.View(), Now: time.Now().UTC()}
}

// Report converts a snapshot and the observed transitions to the form that is shown.
func Report(p Snapshot, h *History) report.Report {
	s := p.Status
	r := report.Report{
		Format: report.Format, At: p.Now, Summary: Summarize(p),
		Node: report.NodeReport{ID: s.ID, Addr: p.View.Nodes[cluster.NodeID(s.ID)].Addr,
			Incarnation:            fmt.Sprintf("%016x", uint64(s.Incarnation)),
			StoreID:                s.StoreID.String(),
			SchedulingDelaySeconds: s.SchedulingDelay.Seconds(), Starved: s.Starved,
			Overload: s.Overload.Cause, OverloadPeer: s.Overload.Peer,
			Trouble: ailmentName(s.Trouble), RenewalSeconds: secondsIfKnown(s.Renewal)},
		State: stateReport(s),
		Group: groupReport(p),
		Sync:  syncReport(s.Sync),
		Store: report.StoreReport{Keys: s.Keys, Tombstones: s.Tombstones, LiveBytes: s.LiveBytes,
			MemoryBytes: s.Memory, LogBytes: s.LogBytes, CacheBytes: s.CacheBytes,
			DiskFreeBytes: s.DiskFree, DiskBytes: s.DiskBytes, DiskFull: s.DiskFull,
			Evicted: s.Evicted, KeyID: s.KeyID,
			WrittenBytes: s.Written, MovedBytes: s.Moved, ExpiryLagSeconds: s.ExpiryLag.Seconds(),
			InstallPauseSeconds: s.InstallPause.Seconds(), WriteRate: s.WriteRate},
		Index: report.IndexReport{State: s.Index.State.String(), DoneKeys: s.Index.Done,
			TotalKeys: s.Index.Total, Percent: s.Index.Percent},
		Counters: report.CounterReport{SyncsLog: s.SyncsLog, SyncsDelta: s.SyncsDelta,
			SyncsFull: s.SyncsFull, SyncsDone: s.SyncsDone,
			SyncsFailed: s.SyncsFailed, DroppedTail: s.DroppedTail, StaleMessages: s.StaleMessages,
			StaleEvents: s.StaleEvents, Transitions: s.Transitions},
		Replicas: []report.ReplicaReport{}, View: viewReport(p.View),
		Transitions:  []report.TransitionReport{},
		WatchedSince: h.Since, Transactions: transactionReport(s.Transactions),
		Archive: archiveReport(survey.Archive(s.Archive)), Sick: []report.SickReport{},
	}
	if s.Role == replica.RoleReplica {
		r.Link = &report.LinkReport{Up: s.Link.Up, DownSince: known(s.Link.DownSince),
			LastIO: known(s.Link.LastIO)}
	}
	for _, m := range s.Replicas {
		r.Replicas = append(r.Replicas, replicaReport(m))
	}
	for _, m := range s.Sick {
		r.Sick = append(r.Sick, report.SickReport{ID: m.ID, Host: cluster.NodeID(m.ID).Host(),
			Ailment: ailmentName(m.Ailment), Sidelined: m.Sidelined})
	}
	list, gone := h.Last()
	for _, t := range list {
		r.Transitions = append(r.Transitions, transitionReport(t))
	}
	r.TransitionsGone = gone
	return r
}

func stateReport(s kv.Status) report.StateReport {
	info := replica.Machine{State: s.State, Phase: s.Phase}.Info()
	return report.StateReport{State: s.State.String(), Phase: s.Phase.String(), Doc: info.Doc,
		Role: info.Role.String(), Reads: info.Reads.String(),
		Writes: info.Writes.String(), Recovering: info.Recovering, CanRead: s.CanRead,
		CanWrite: s.CanWrite, Since: s.Since.UTC(), Reason: words.OfError(s.Reason)}
}

func groupReport(p Snapshot) *report.GroupReport {
	s := p.Status
	if s.Group.IsZero() {
		return nil
	}
	g := p.View.Groups[s.Group]
	me, _ := g.Member(cluster.NodeID(s.ID))
	return &report.GroupReport{ID: s.Group.String(), Name: s.GroupName, Epoch: uint64(s.Epoch),
		Primary: s.Primary, Slots: s.Slots,
		SlotRanges: g.Slots.String(), LSN: uint64(s.LSN), CommitLSN: uint64(s.Commit),
		InSync:     me.InSync && me.Store == s.StoreID,
		Transition: g.Transition.Kind.String()}
}

func syncReport(s kv.SyncStatus) *report.SyncReport {
	if s.Started.IsZero() {
		return nil
	}
	r := &report.SyncReport{Attempt: uint64(s.Attempt), Kind: s.Kind, Phase: s.Phase,
		Running:    s.Running,
		TotalBytes: s.TotalBytes, ReadBytes: s.ReadBytes,
		LeftBytes: s.LeftBytes, TotalEntries: s.TotalEntries, ReadEntries: s.ReadEntries,
		Percent: s.Percent, BytesPerSecond: s.BytesPerSecond,
		LeftSeconds: -1, Started: s.Started.UTC(), LastIO: known(s.LastIO),
		Error: words.OfError(s.Err)}
	if s.ETA >= 0 {
		r.LeftSeconds = s.ETA.Seconds()
	}
	return r
}

func replicaReport(m kv.ReplicaStatus) report.ReplicaReport {
	r := report.ReplicaReport{ID: m.ID, StoreID: m.StoreID.String(), InSync: m.InSync,
		Linked: m.Linked,
		LSN:    -1, LagRecords: -1, LagBytes: -1, LagSeconds: -1, IndexAwaited: m.IndexAwaited,
		Sidelined: ailmentName(m.Cause), DistanceSeconds: secondsIfKnown(m.Distance), Far: m.Far}
	if m.Linked {
		r.LSN = int64(m.LSN)
		r.LagRecords = int64(m.Lag)
		r.LagBytes = m.LagBytes
		r.LagSeconds = m.LagTime.Seconds()
	}
	return r
}

func viewReport(v cluster.View) report.ViewReport {
	r := report.ViewReport{Version: v.Version, Level: v.Level, Groups: []report.ViewGroupReport{},
		Nodes: []report.ViewNodeReport{}, UnownedSlots: v.Unowned().Len()}
	r.Placement = placementReport(v)
	for _, id := range v.GroupIDs() {
		g := v.Groups[id]
		out := report.ViewGroupReport{ID: id.String(), Name: g.Name, Epoch: uint64(g.Epoch),
			Primary: string(g.Primary.Node), Slots: g.Slots.Len(),
			SlotRanges: g.Slots.String(), Transition: g.Transition.Kind.String(),
			Members: []report.ViewMemberReport{}}
		for _, m := range g.Members {
			out.Members = append(out.Members,
				report.ViewMemberReport{ID: string(m.Node), InSync: m.InSync,
					Joining: m.Joining, Restarted: m.Restarted, Unsure: m.Unsure,
					Trouble: ailmentName(m.Health.Trouble), Declines: m.Health.Declines,
					Sidelined: ailmentName(m.Health.Sidelined)})
		}
		r.Groups = append(r.Groups, out)
	}
	for _, id := range v.NodeIDs() {
		n := v.Nodes[id]
		out := report.ViewNodeReport{ID: string(id), Addr: n.Addr, Kind: n.Kind.String(),
			Role: replica.RoleNone.String()}
		if g, ok := v.GroupOf(id); ok {
			out.Group, out.Role = g.ID.String(), replica.RoleReplica.String()
			if g.Primary.Node == id {
				out.Role = replica.RolePrimary.String()
			}
		}
		r.Nodes = append(r.Nodes, out)
	}
	return r
}

func transitionReport(t replica.Transition) report.TransitionReport {
	return report.TransitionReport{At: t.At.UTC(), From: t.From.State.String(),
		FromPhase: t.From.Phase.String(), To: t.To.State.String(),
		ToPhase: t.To.Phase.String(), Event: t.Event.Kind.String(), Cause: words.OfError(t.Cause),
		Attempt: uint64(t.To.Attempt), Epoch: uint64(t.To.Epoch),
		Missing: t.Dropped}
}

// known returns a time, or nil if it is zero.
func known(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	t = t.UTC()
	return &t
}

// apartIn returns a replacer that applies apart to the names of all nodes in a text. Most names
// stay as they are.
func apartIn(p Snapshot) *strings.Replacer {
	ids := []string{p.Status.ID, p.Status.Primary}
	for _, r := range p.Status.Replicas {
		ids = append(ids, r.ID)
	}
	for _, m := range p.Status.Sick {
		ids = append(ids, cluster.NodeID(m.ID).Host())
	}
	// Longer names come first, because one may begin with another.
	slices.SortFunc(ids, func(a, b string) int { return len(b) - len(a) })
	var pairs []string
	for _, id := range ids {
		if shown := words.IsolatedName(id); id != "" && shown != id {
			pairs = append(pairs, id, shown)
		}
	}
	return strings.NewReplacer(pairs...)
}
