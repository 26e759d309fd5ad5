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

// The content of status.json. [report.Report] and its parts describe the fields.
type (
	// Report is the content of status.json.
	Report = report.Report
	// SickReport is a member that is sick, or does not answer.
	SickReport = report.SickReport
	// Verdict says in one word whether a node is all right.
	Verdict = report.Verdict
	// Heals says whether a problem passes by itself.
	Heals = report.Heals
	// Summary is what a person wants to know first.
	Summary = report.Summary
	// NodeReport describes the node and its process.
	NodeReport = report.NodeReport
	// StateReport is the state of the node's machine, and its row in the table of states: see
	// docs/internals/states.md.
	StateReport = report.StateReport
	// GroupReport is the group that the node belongs to, as the node knows it.
	GroupReport = report.GroupReport
	// LinkReport is the health of the link to the primary, measured on the link itself.
	LinkReport = report.LinkReport
	// SyncReport is the progress of a sync.
	SyncReport = report.SyncReport
	// ReplicaReport is one replica as its primary sees it.
	ReplicaReport = report.ReplicaReport
	// StoreReport describes the data that the node holds.
	StoreReport = report.StoreReport
	// IndexReport is the state of the key index, and the progress of its build: see kv.IndexStatus.
	IndexReport = report.IndexReport
	// TransactionReport counts transactions, and shows those that hold keys.
	TransactionReport = report.TransactionReport
	// ArchiveReport is the state of a continuous backup: see kv.ArchiveStatus.
	ArchiveReport = report.ArchiveReport
	// CounterReport counts events since the node was opened.
	CounterReport = report.CounterReport
	// ViewReport is the cluster's configuration as the node knows it.
	ViewReport = report.ViewReport
	// ViewGroupReport is a group of the view.
	ViewGroupReport = report.ViewGroupReport
	// ViewMemberReport is a member of a group.
	ViewMemberReport = report.ViewMemberReport
	// ViewNodeReport is a node that the view lists.
	ViewNodeReport = report.ViewNodeReport
	// TransitionReport is one step of the node's machine.
	TransitionReport = report.TransitionReport
)

// The content of cluster.json. [report.ClusterReport] and its parts describe the fields.
type (
	// ClusterReport is the state of a whole cluster, by the answers of its nodes and voters.
	ClusterReport = report.ClusterReport
	// Notice is something that an operator should know, and may have chosen.
	Notice = report.Notice
	// Problem is something that is wrong with a cluster.
	Problem = report.Problem
	// ClusterSlots counts slots.
	ClusterSlots = report.ClusterSlots
	// ClusterGroup is a group of a ClusterReport.
	ClusterGroup = report.ClusterGroup
	// ClusterNode is a node of a ClusterReport.
	ClusterNode = report.ClusterNode
	// ClusterQuorum describes the voters.
	ClusterQuorum = report.ClusterQuorum
	// ClusterVoter is one voter.
	ClusterVoter = report.ClusterVoter
	// ClusterWork is something that is under way, and ends by itself.
	ClusterWork = report.ClusterWork
	// ClusterEvent is a change of primary that a running node remembers.
	ClusterEvent = report.ClusterEvent
)

// The placement of copies, in both reports. [report.PlacementReport] describes the fields.
type (
	// PlacementReport tells where the cluster wants its copies, and what moves to get them there.
	PlacementReport = report.PlacementReport
	// HostReport is a host that takes copies.
	HostReport = report.HostReport
	// MoveReport is a move or a split that is under way.
	MoveReport = report.MoveReport
)
