package kvhttp

import (
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
)

// mostRows bounds the tables of groups and of nodes, because the page is for people. The JSON has
// all rows.
const mostRows = 100

// page is the data of node.html.
type page struct {
	Report
	Frame     frame
	Diagram   diagram
	Nexts     []next
	Phases    []phaseStep
	Shown     []TransitionReport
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
	ViewGroupReport
	Mine  bool
	Spans []slotSpan
}

// slotSpan is a range of slots, drawn as a bar.
type slotSpan struct{ First, Count int }

type nodeRow struct {
	ViewNodeReport
	Me        bool
	GroupName string
}

// makePage combines a report with what the page shows beside it.
func makePage(p picture, h *history) page {
	out := page{Report: report(p, h)}
	list, _ := h.last()
	var came *replica.Transition
	for i := range list {
		if list[i].From.State != list[i].To.State {
			came = &list[i]
			break
		}
	}
	if came != nil && came.To.State != p.s.State {
		came = nil // the observer has not seen the last step yet
	}
	out.Diagram = draw(p.s.State, p.s.Phase, came)
	out.Nexts = nexts(replica.Row{State: p.s.State, Phase: p.s.Phase})
	out.Phases = steps(p.s.State, p.s.Phase)
	out.Progress = out.Sync != nil && p.s.Phase != replica.NoPhase
	out.Shown = out.Transitions[:min(len(out.Transitions), 16)]
	out.groups(p.v)
	out.Refuses = p.s.CanWrite && (p.s.DiskFull || p.lacksMembers())
	if err := text(p.syncError()); err != out.State.Reason {
		out.SyncError = err
	}
	if p.quorum != nil {
		voting, all := p.quorum.Count()
		out.Voters = &pageVoters{voting, all, p.quorum.Leader}
	}
	out.Frame = frame{Title: apart(p.s.ID) + ": " + out.State.State, Node: p.s.ID, At: p.now,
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
			name[g.ID] = short(g.ID)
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

// short returns the first part of an ID, which is all that people compare.
func short(id string) string { return id[:min(8, len(id))] }

// ranges returns a list of slots, shortened to fit on the page.
func ranges(s string) string {
	const most = 60
	if len(s) <= most {
		return strings.ReplaceAll(s, ",", ", ")
	}
	return strings.ReplaceAll(s[:strings.LastIndexByte(s[:most], ',')], ",", ", ") + ", …"
}
