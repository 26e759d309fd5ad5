// Package local lets the runs of transactions read a replica on their own host.
//
// A replica only guesses what its primary would say. The primary decides, when it adopts the reads
// (read.Server.Adopt). So this package need not be right about the present. It promises only that
// all reads of one Reader are of one state, which the primary's log has had:
//
//   - A read is registered in a conflict table before it is fetched. Each record that arrives breaks
//     the runs that have read its key, and so does each intent.
//   - A key is not read while it has an intent, or a change that is not settled. A change is settled
//     once it is known to be committed, and the store shows it. A Reader that reads early
//     needs only that the change is applied, or flushed for a page.
//   - A read counts only if the link and the view are still those of the run's first read, and the
//     primary serves all slots that this view gives to the group.
//
// A read waits for changes to settle, as it would at the primary. Whatever a replica cannot answer
// so, or not in time, fails with ErrElsewhere.
//
//	copy.go      follows the log, for one link to the primary
//	changes.go   the changes that are not settled, and the intents
//	reader.go    the reads of one run
//
// Lock order: Copy.mu, then the conflict table's. docs/internals/transactions.md has the protocol.
package local
