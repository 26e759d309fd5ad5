// Package conflict is the conflict table of a primary. It knows what open transactions have read,
// locked or prepared, and decides what a write does about that. It reads no store and sends no
// message.
//
//	Entry of    Made by                        A write to it
//	a reader    a read of a run                goes ahead, and breaks the run
//	a lock      a run that has lost; a cut     waits, or breaks the run (wait.go)
//	a waiter    a request that waits           waits, if that is an older write
//	an intent   a prepare                      waits
//	a steadier  a read that waits for intents  waits, if it is an addition
//
// Each entry has a request.Use. Requests whose use goes with it pass the entry: additions pass
// additions, for instance. The table also keeps what snapshots need of overwritten entries.
// If it has too many ranges, it breaks a run that is old, or has many (ranges.go).
//
// Two rules only save runs. The calls of a node take turns on a key over which runs keep losing
// (busy.go, baton.go), and a run that has locked ahead may finish before an older one (grace.go).
//
// Lock order: the locks of shards, then Table.mu, then the log's. A write calls Admit, Break and
// Save while it holds the locks of its shards. A read enters the table first, and then takes each
// of its shards' locks once. So every write either meets the read's entry, or is visible to it.
//
// docs/internals/transactions.md has the whole protocol.
package conflict
