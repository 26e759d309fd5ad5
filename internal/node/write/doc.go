// Package write carries out the writes of a node, and appends the deletions that no caller asks
// for: of expired entries, evicted entries and old receipts.
//
// # The path of a write
//
// A write is a list of operations that happen as one entry of the log, or not at all. The node that
// has the caller makes one try after the other, in the loop of [Server.Write]. A try goes to the
// primary of the slot: this node (here.go), or another one (forward.go), which runs the same loop
// for it.
//
// The primary takes the locks of the shards. Under them it asks whether an earlier try has
// happened, and whether the conflict table lets the write pass (run.go). Then it turns the
// operations into records (decide.go), appends these to the log, and applies them (append.go). It
// never waits under these locks. To wait for a transaction or for space (space.go), it lets go of
// them, and begins again. A single Set in memory skips the steps that cannot concern it (short.go).
//
// # When a write is acknowledged
//
// One rule holds for every answer, also for a refusal and for a write that changes nothing, because
// these tell what a key holds. The primary waits until every member in sync has the entry that the
// answer depends on. After that it checks its lease: if its process was stopped in between, it can
// notice only then. An answer that says "done" also needs MinInSync members. acknowledge.go has
// that rule, and nothing else answers a write. AckLocal shortens only the wait.
//
// # When a write is tried again
//
// A try ends in one of three ways:
//
//   - The primary has decided: the write is done, or refused. That is the result.
//   - Nothing has happened, for instance because the slot has no primary at the moment. The loop
//     waits for a change, for as long as Options.Patience allows (forward.Retry).
//   - Nobody knows, because the answer was lost, or the primary could not acknowledge. The error
//     matches ErrUnconfirmed. The loop goes on only if the next primary can tell whether the try
//     has happened. From then on the call ends with ErrUnconfirmed, unless a primary decides.
//     It goes on for Options.Patience, or longer if it has a receipt, and Once or a deadline.
//
// There are two schemes by which a primary can tell. Both are part of the protocol, and one of the
// stored format, so neither can replace the other:
//
//   - By position (the try files). A plain write names the places in the log where its earlier
//     tries may be, and the primary looks there. That stores nothing, but the log may be too short.
//   - By receipt (once.go, the receipt files). Add, Update, Once and transactions store their
//     outcome in the same entry. That costs a hidden key, and works after any failover or split.
//
// A write with AckLocal is not repeated: a failover may lose it in any case.
package write
