package pages

import (
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

// page is the data of node.html.
type page struct {
	report.Report
	Service   overview
	Frame     frame
	Diagram   diagram
	Nexts     []next
	Phases    []phaseStep
	Shown     []report.TransitionReport
	Progress  bool // the page is mainly about the sync now
	Refuses   bool // the node has its lease, but takes no writes
	Reason    string
	SyncError string
	Voters    *pageVoters
}

type pageVoters struct {
	Voting, All int
	Leader      string
}

// phaseStep is a phase of the attempt that runs.
type phaseStep struct {
	Name string
	Lit  bool
	Done bool
}

// slotSpan is a range of slots, drawn as a bar.
type slotSpan struct{ First, Count int }

// makePage combines a report with what the page shows beside it.
func makePage(service overview, p diagnose.Snapshot, h *diagnose.History) page {
	out := page{Report: diagnose.Report(p, h), Service: service}
	list, _ := h.Last()
	var came *replica.Transition
	for i := range list {
		if list[i].From.State != list[i].To.State {
			came = &list[i]
			break
		}
	}
	if came != nil && came.To.State != p.Status.State {
		came = nil // the observer has not seen the last step yet
	}
	out.Diagram = draw(p.Status.State, p.Status.Phase, came)
	out.Nexts = nexts(replica.Row{State: p.Status.State, Phase: p.Status.Phase})
	out.Phases = steps(p.Status.State, p.Status.Phase)
	out.Progress = out.Sync != nil && p.Status.Phase != replica.NoPhase
	out.Shown = lastSteps(out.Transitions, p.SyncError() == nil)
	out.Refuses = p.Status.CanWrite && (p.Status.DiskFull || p.LacksMembers())
	if p.Status.Phase == replica.NoPhase || p.Status.Phase == replica.Waiting {
		out.Reason = out.State.Reason // in another phase, it tells of an earlier attempt
	}
	if err := words.OfError(p.SyncError()); err != out.Reason {
		out.SyncError = err
	}
	if p.Quorum != nil {
		voting, all := p.Quorum.Count()
		out.Voters = &pageVoters{voting, all, p.Quorum.Leader}
	}
	out.Frame = service.Frame
	out.Frame.Node, out.Frame.Overview, out.Frame.Fast = p.Status.ID, false, out.Progress
	return out
}

// lastSteps returns the transitions that the page shows. It leaves out causes that would make a
// healthy sync look broken: the end of a pause, and the failures of attempts that a later one has
// made good. The JSON has all.
func lastSteps(all []report.TransitionReport, syncIsWell bool) []report.TransitionReport {
	shown := slices.Clone(all[:min(len(all), 16)])
	for i, t := range shown {
		paused := t.FromPhase == replica.Waiting.String() || t.From == replica.Stale.String()
		if paused && t.Event == replica.Deadline.String() ||
			syncIsWell && t.Event == replica.AttemptFailed.String() {
			shown[i].Cause = ""
		}
	}
	return shown
}

// ReadsFail reports whether it is in vain that the node forwards reads.
func (p page) ReadsFail() bool {
	slots := p.Service.Report.Slots
	return slots.Total > 0 && slots.Served+slots.ReadOnly == 0
}

// WritesFail is ReadsFail for writes.
func (p page) WritesFail() bool {
	slots := p.Service.Report.Slots
	return slots.Total > 0 && slots.Served == 0
}

// SyncOf returns the sync of a replica, or nil if none runs.
func (p page) SyncOf(id string) *report.ClusterWork {
	for _, w := range p.Service.Report.Work {
		if w.Kind == "sync" && w.Node == id {
			return &w
		}
	}
	return nil
}

// spans returns the ranges of a set for its bar. They are exact if they are few. Otherwise they are
// the shards that have a slot of the set.
func spans(s cluster.SlotSet) []slotSpan {
	const few = 64
	var out []slotSpan
	for first, last := range s.Ranges() {
		if out = append(out, slotSpan{int(first), int(last) - int(first) + 1}); len(out) > few {
			break
		}
	}
	if len(out) <= few {
		return out
	}
	out = nil
	for shard := range s.Shards() {
		first := int(shard) * cluster.SlotsPerShard
		if n := len(out); n > 0 && out[n-1].First+out[n-1].Count == first {
			out[n-1].Count += cluster.SlotsPerShard
		} else {
			out = append(out, slotSpan{first, cluster.SlotsPerShard})
		}
	}
	return out
}

// steps returns the phases of a state in order, or nil if it has none.
func steps(state replica.State, phase replica.Phase) []phaseStep {
	var out []phaseStep
	for _, row := range replica.Rows() {
		if row.State == state && row.Phase != replica.NoPhase &&
			(row.Phase != replica.Waiting || phase == replica.Waiting) {
			out = append(out, phaseStep{Name: row.Phase.String(), Lit: row.Phase == phase,
				Done: row.Phase < phase && phase != replica.Waiting})
		}
	}
	return out
}
