package node

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
)

const (
	// reliefAfter is how long a primary must stand out as starved before it hands over. It also
	// waits for reliefTurns turns of its scheduler, because the reports of the others reach it
	// late.
	reliefAfter = 3 * time.Second
	reliefTurns = 3
	// reliefRetry is the pause after a hand-over that has failed.
	reliefRetry = 30 * time.Second
	// After a starved primary was replaced, the next one stays for a time that doubles. The load
	// may follow the role.
	holdMin = time.Minute
	holdMax = time.Hour
)

// relief hands the group of a starved primary over to a replica that is well.
type relief struct {
	since time.Time // see noteSince

	// Every member keeps the hold-down, so it goes with the role without being sent.
	primary   cluster.NodeID // at the last look
	hold      time.Duration  // the last one
	notBefore time.Time
}

// noteChange starts a hold-down if a starved primary was replaced.
func (f *relief) noteChange(w *loadWatch, s *situation) {
	old := f.primary
	if s.group.Primary.IsZero() {
		return
	}
	if f.primary = s.group.Primary.Node; old == f.primary || w.well(old) {
		return
	}
	if s.now.Sub(f.notBefore) > holdMax {
		f.hold = 0
	}
	f.hold = min(max(2*f.hold, holdMin), holdMax)
	f.notBefore = s.now.Add(f.hold)
}

// noteSince records whether this node is the primary, and stands out from a member in sync. A
// sudden load may cost it its lease for a moment, which does not count.
func (f *relief) noteSince(self cluster.MemberID, s *situation) {
	better := func(m cluster.MemberID) bool { return s.StandsOut(self.Node, m.Node) }
	if s.Own > 0 && s.group.Primary == self && slices.ContainsFunc(s.group.InSync(), better) {
		f.since = cmp.Or(f.since, s.now)
	} else {
		f.since = time.Time{}
	}
}

// look begins the hand-over when it is due.
func (f *relief) look(w *loadWatch, s *situation) {
	if f.since.IsZero() || s.now.Sub(f.since) < max(reliefAfter, reliefTurns*s.Own) ||
		s.now.Before(f.notBefore) {
		return
	}
	if to := heirOfStarved(w, s); to != "" {
		f.notBefore = s.now.Add(reliefRetry)
		w.n.tasks.Go(func(ctx context.Context) { relieve(ctx, w.n, to, s.Own) })
	}
}

// heirOfStarved returns the member that should lead in this node's place, or "".
func heirOfStarved(w *loadWatch, s *situation) (to cluster.NodeID) {
	if !s.undisturbed() || s.view.Placement.Paused {
		return ""
	}
	for _, m := range s.group.InSync() {
		host := s.view.Hosts[m.Node.Host()]
		if s.StandsOut(w.n.cfg.ID, m.Node) && w.n.Operator.linked(m) &&
			!w.term.KeepsOut(m) && !host.Draining && host.Trouble == "" &&
			(to == "" || w.well(m.Node) && !w.well(to)) {
			to = m.Node
		}
	}
	return to
}

// relieve hands over, unless an operator's command runs. It does not wait for the successor's key
// index: slow scans are better than slow writes.
func relieve(ctx context.Context, n *Node, to cluster.NodeID, delay time.Duration) {
	done, err := n.Operator.operation("hand over")
	if err != nil {
		return
	}
	defer done()
	n.log.Warn("this primary is starved of CPU time, it hands over",
		"to", to, "delay", delay.Round(time.Millisecond))
	if err := n.Operator.handOver(ctx, to); err != nil && ctx.Err() == nil {
		n.log.Warn("the hand-over of a starved primary has failed", "to", to, "error", err)
	}
}
