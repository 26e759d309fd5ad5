package pages

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

// mostRows bounds the tables of groups and of nodes, because the page is for people. The JSON has
// all rows.
const mostRows = 100

// page is the data of node.html.
type page struct {
	report.Report
	Frame     frame
	Diagram   diagram
	Nexts     []next
	Phases    []phaseStep
	Shown     []report.TransitionReport
	Groups    []groupRow
	Nodes     []nodeRow
	Hidden    int  // number of groups and nodes that are not shown
	Progress  bool // the page is mainly about the sync now
	Refuses   bool // the node has its lease, but takes no writes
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

type groupRow struct {
	report.ViewGroupReport
	Mine  bool
	Spans []slotSpan
}

// slotSpan is a range of slots, drawn as a bar.
type slotSpan struct{ First, Count int }

type nodeRow struct {
	report.ViewNodeReport
	Me        bool
	GroupName string
}

// makePage combines a report with what the page shows beside it.
func makePage(p diagnose.Snapshot, h *diagnose.History) page {
	out := page{Report: diagnose.Report(p, h)}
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
	out.Shown = out.Transitions[:min(len(out.Transitions), 16)]
	out.groups(p.View)
	out.Refuses = p.Status.CanWrite && (p.Status.DiskFull || p.LacksMembers())
	if err := words.OfError(p.SyncError()); err != out.State.Reason {
		out.SyncError = err
	}
	if p.Quorum != nil {
		voting, all := p.Quorum.Count()
		out.Voters = &pageVoters{voting, all, p.Quorum.Leader}
	}
	out.Frame = frame{Title: words.IsolatedName(p.Status.ID) + ": " + out.State.State,
		Node: p.Status.ID, At: p.Now,
		Verdict: out.Summary.Verdict, Fast: out.Progress}
	return out
}

func (p *page) groups(v cluster.View) {
	own, name := "", map[string]string{}
	if p.Group != nil {
		own = p.Group.ID
	}
	for _, g := range p.View.Groups {
		name[g.ID] = g.Name
		if g.Name == "" {
			name[g.ID] = words.ShortID(g.ID)
		}
		if len(p.Groups) >= mostRows && g.ID != own {
			p.Hidden++
			continue
		}
		row := groupRow{ViewGroupReport: g, Mine: g.ID == own}
		if id, err := cluster.ParseID(g.ID); err == nil {
			row.Spans = spans(v.Groups[cluster.GroupID(id)].Slots)
		}
		p.Groups = append(p.Groups, row)
	}
	for _, n := range p.View.Nodes {
		if len(p.Nodes) >= mostRows && n.ID != p.Node.ID {
			p.Hidden++
			continue
		}
		p.Nodes = append(p.Nodes, nodeRow{n, n.ID == p.Node.ID, name[n.Group]})
	}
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
