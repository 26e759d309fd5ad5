package diagnose

import (
	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp/report"
)

func transactionReport(s kv.TransactionStatus) report.TransactionReport {
	r := report.TransactionReport{Calls: s.Calls, Conflicts: s.Conflicts, Retries: s.Retries,
		Runs: s.Runs, Intents: s.Intents, Decisions: s.Decisions, OldestIntentHome: -1}
	if s.Intents > 0 {
		r.OldestIntentSeconds, r.OldestIntentHome = s.OldestIntent.Seconds(), int(s.OldestHome)
	}
	return r
}

// sumTransactions adds up the transactions of nodes. It returns nil if none has told of them.
func sumTransactions(nodes []report.ClusterNode) (sum *report.TransactionReport) {
	for _, n := range nodes {
		t := n.Transactions
		if t == nil {
			continue
		}
		if sum == nil {
			sum = &report.TransactionReport{OldestIntentHome: -1}
		}
		sum.Calls += t.Calls
		sum.Conflicts += t.Conflicts
		sum.Retries += t.Retries
		sum.Runs += t.Runs
		sum.Intents += t.Intents
		sum.Decisions += t.Decisions
		if t.Intents > 0 && t.OldestIntentSeconds >= sum.OldestIntentSeconds {
			sum.OldestIntentSeconds = t.OldestIntentSeconds
			sum.OldestIntentHome = t.OldestIntentHome
		}
	}
	return sum
}
