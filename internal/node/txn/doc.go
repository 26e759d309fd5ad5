// Package txn runs transactions and snapshots over any keys.
//
// The caller's side is on the node that has the call:
//
//	transact.go   runs the function until a run succeeds
//	call.go       decides from the lost runs how the next one reads
//	baton.go      lets one call at a time read a busy key
//	turns.go      tells the function's time from that of its reads, and refuses a second goroutine
//	keys.go       has what a run knows of each key
//	read.go       reads, and checks that all reads are of one state
//	scan.go       the same for scans
//	local.go      reads a copy on this host instead
//	adopt.go      has the primary check those reads
//	debt.go       waits for the commit of what a run has read early
//	outcome.go    lets no outcome leave before these two are done
//	lock_ahead.go locks what earlier runs have read, with one request
//	writes.go     collects the writes, and shows them to the run's reads
//	dry_run.go    takes some of them back
//	commit.go     commits in one group, or in two phases across groups
//	last_agent.go lets the home's group commit without a prepare
//	guard.go      keeps the key of a lock as it is until all writes show
//	snapshot.go   makes a cut of all groups, and snapshot_read.go reads it
//	query.go      lets a query of a table see one moment
//	shared_cut.go lets the queries of a node share their cuts
//	keylock.go    lends the lock of a run to an Update that has lost
//
// The primary's side answers its messages (message.go, forward.go):
//
//	answer.go     reads, checks, cuts and prepares
//	staging.go    turns the records of a prepare into intents
//	decide.go     commits, aborts and resolves
//	forget.go     deletes decisions, many at a time
//	ledger.go     knows the intents and decisions of the slots that the node serves
//	sweep.go      finishes what callers have left behind
//
// Package conflict decides what waits and what breaks, and packages read and write touch the store.
// docs/internals/transactions.md says why the protocol is right.
package txn
