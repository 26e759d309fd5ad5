package kvprom

import "github.com/hessonite/kv"

func hasIntents(s *kv.Status) bool { return s.Transactions.Intents > 0 }

var transactionFamilies = []family{
	{Definition{Topic: "Transactions", Name: "hessonite_transactions_total", Type: Counter,
		Help: "Calls of Transact and ReadTransact on this node."},
		always(func(s *kv.Status) float64 { return float64(s.Transactions.Calls) })},
	{Definition{Topic: "Transactions", Name: "hessonite_transaction_conflicts_total", Type: Counter,
		Help: "Runs of their functions that lost to another writer, or whose primary changed."},
		always(func(s *kv.Status) float64 { return float64(s.Transactions.Conflicts) })},
	{Definition{Topic: "Transactions", Name: "hessonite_transaction_retries_total", Type: Counter,
		Help: "Runs of their functions after the first one of a call."},
		always(func(s *kv.Status) float64 { return float64(s.Transactions.Retries) })},
	{Definition{Topic: "Transactions", Name: "hessonite_transaction_runs", Type: Gauge,
		Help: "Runs and snapshots, of any node, that are open at this primary."},
		always(func(s *kv.Status) float64 { return float64(s.Transactions.Runs) })},
	{Definition{Topic: "Transactions", Name: "hessonite_transaction_intents", Type: Gauge,
		Help: "Prepared writes of transactions across groups at this primary, one for each slot. " +
			"Other writes to their keys wait."},
		always(func(s *kv.Status) float64 { return float64(s.Transactions.Intents) })},
	{Definition{Topic: "Transactions", Name: "hessonite_transaction_decisions", Type: Gauge,
		Help: "Transactions that this primary has committed, and whose intents may be left in " +
			"other groups."},
		always(func(s *kv.Status) float64 { return float64(s.Transactions.Decisions) })},
	{Definition{Topic: "Transactions", Name: "hessonite_transaction_oldest_intent_seconds",
		Type: Gauge,
		Help: "How long this primary has had its oldest intent; 0 without one. From 10 on, kvctl " +
			"status calls it stuck."},
		always(func(s *kv.Status) float64 { return s.Transactions.OldestIntent.Seconds() })},
	{Definition{Topic: "Transactions", Name: "hessonite_transaction_oldest_intent_home_slot",
		Type: Gauge, Only: "while there is an intent",
		Help: "The slot whose primary decides the oldest intent."},
		when(hasIntents, func(s *kv.Status) float64 { return float64(s.Transactions.OldestHome) })},
}
