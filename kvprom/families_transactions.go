package kvprom

import "github.com/hessonite/kv"

func hasIntents(s *kv.Status) bool { return s.Transactions.Intents > 0 }

var transactionFamilies = []family{
	{Definition{Topic: "Transactions", Name: "hessonite_transactions_total", Type: Counter,
		Help: "Calls of Transact and ReadTransact on this node."},
		always(func(s *kv.Status) float64 { return float64(s.Transactions.Calls) })},
	{Definition{Topic: "Transactions", Name: "hessonite_transaction_conflicts_total", Type: Counter,
		Help: "Runs of transaction functions that were aborted by a conflict with another " +
			"writer, or by a change of primary."},
		always(func(s *kv.Status) float64 { return float64(s.Transactions.Conflicts) })},
	{Definition{Topic: "Transactions", Name: "hessonite_transaction_retries_total", Type: Counter,
		Help: "Repeated runs of transaction functions. The first run of each transaction is not " +
			"counted."},
		always(func(s *kv.Status) float64 { return float64(s.Transactions.Retries) })},
	{Definition{Topic: "Transactions", Name: "hessonite_transaction_runs", Type: Gauge,
		Help: "Transaction runs and snapshots that are open on this primary, whichever node " +
			"started them."},
		always(func(s *kv.Status) float64 { return float64(s.Transactions.Runs) })},
	{Definition{Topic: "Transactions", Name: "hessonite_transaction_intents", Type: Gauge,
		Help: "Intents on this primary. An intent holds the writes to one slot that a " +
			"transaction across groups has prepared but not yet applied. Other writes to the " +
			"same keys must wait."},
		always(func(s *kv.Status) float64 { return float64(s.Transactions.Intents) })},
	{Definition{Topic: "Transactions", Name: "hessonite_transaction_decisions", Type: Gauge,
		Help: "Transactions that this primary has committed, but that may still have unapplied " +
			"intents in other groups."},
		always(func(s *kv.Status) float64 { return float64(s.Transactions.Decisions) })},
	{Definition{Topic: "Transactions", Name: "hessonite_transaction_oldest_intent_seconds",
		Type: Gauge,
		Help: "How long this primary has held its oldest intent, or 0 if it holds no intent. At " +
			"10 s or more, kvctl status reports the intent as stuck."},
		always(func(s *kv.Status) float64 { return s.Transactions.OldestIntent.Seconds() })},
	{Definition{Topic: "Transactions", Name: "hessonite_transaction_oldest_intent_home_slot",
		Type: Gauge, Only: "while the primary holds an intent",
		Help: "Home slot of the transaction that the oldest intent belongs to. The primary of " +
			"that slot decides whether the transaction commits."},
		when(hasIntents, func(s *kv.Status) float64 { return float64(s.Transactions.OldestHome) })},
}
