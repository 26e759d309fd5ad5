package kvhttp

import (
	"context"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/report"
)

// Survey has a node ask all nodes and voters of its cluster for their state, and judges the
// answers. It needs no quorum. A node has two seconds to answer, or longer while a host is starved.
// If all groups can be read, it then takes up to a second to look for job queues in trouble.
//
// No answer is older than the call. Calls at the same time share one round of questions, and rounds
// are spaced so that the node asks about 100 others a second at most. The error is that of ctx, or
// kv.ErrClosed.
func Survey(ctx context.Context, n *kv.Node) (ClusterReport, error) {
	return diagnose.SurveyWithQueues(ctx, n)
}

// Format is the version of Report. It rises when a field changes its meaning or is removed. Fields
// may be added without a new version.
const Format = report.Format

// The verdicts, the best first.
const (
	VerdictOK    = report.VerdictOK    // as it should be
	VerdictBusy  = report.VerdictBusy  // getting there by itself
	VerdictWatch = report.VerdictWatch // something is missing; it may come back by itself
	VerdictAct   = report.VerdictAct   // a person is needed
)

// The values of Heals.
const (
	HealsNothing = report.HealsNothing // nothing is wrong
	HealsYes     = report.HealsYes     // it is known to pass
	HealsMaybe   = report.HealsMaybe   // it passes if what Summary.Advice names happens
	HealsNo      = report.HealsNo      // it is known not to pass
)

// The reports. Package [report] describes their fields, and has the types of their parts.
type (
	// Report is the content of status.json.
	Report = report.Report
	// ClusterReport is the content of cluster.json: the state of a whole cluster, by the answers
	// of its nodes and voters.
	ClusterReport = report.ClusterReport
	// ClusterNode is a node of a ClusterReport.
	ClusterNode = report.ClusterNode
	// Verdict says in one word whether a node is all right.
	Verdict = report.Verdict
	// Heals says whether a problem passes by itself.
	Heals = report.Heals
)
