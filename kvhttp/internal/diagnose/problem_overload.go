package diagnose

import (
	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/kvhttp/report"
)

// explainOverload says why a node turns requests away, and what helps.
func explainOverload(id string, cause admit.Cause, peer string) summary {
	advice := "Send fewer requests, or give the hosts more processors."
	switch cause {
	case admit.Disk, admit.Replica, admit.Link:
		advice = "Write less, use faster disks and links, or spread the keys over more groups."
	case admit.Answers:
		advice = "Read less at a time, read the host's own copy with Stale, or use a faster link."
	case admit.Sync, admit.Scans:
		advice = "Wait until that is done, and put off bulk work meanwhile."
	case admit.Key:
		advice = "Shorten these transactions, spread them over more keys, or count with Add."
	case admit.Ranges:
		advice = "End transactions that scan sooner, or read through a Reader or a Snapshot."
	}
	return says(report.VerdictWatch, "%s is overloaded, and turns requests away: %s.", id,
		cause.Describe(peer)).advise(report.HealsMaybe, "It ends when the load falls. "+advice)
}

// withOverload keeps a node that turns requests away from saying that all is well.
func withOverload(s kv.Status, out summary) summary {
	if s.Overload.Cause == "" || Severity(out.Verdict) >= Severity(report.VerdictWatch) {
		return out
	}
	return explainOverload(s.ID, admit.Cause(s.Overload.Cause), s.Overload.Peer)
}

func (c *reportBuilder) checkOverload(id cluster.NodeID, cause, peer string) {
	if cause != "" {
		s := explainOverload(string(id), admit.Cause(cause), peer)
		p := c.problem(s.Verdict, "overloaded", id)
		p.Text, p.Remedy = s.Text, s.Advice
	}
}
