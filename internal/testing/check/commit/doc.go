// Package commit visits every state of the two-phase commit of one transaction.
//
// The transaction writes two or three slots, of which the first is its home. Each group has a log
// with a commit point, and answers only when that has passed what the answer depends on. Any
// message may be lost or late, and all but prepares may come again. The caller may stop for good at
// any step. Receipts may be swept at any time, because no clock is trusted. A failover loses any
// part of a log beyond the commit point. A split holds the writes to some slots. Then it is
// withdrawn, or gives these slots to a new group, and so divides requests that are on their way.
//
// The home's group may be the last agent. Its commit then brings its operations, and is sent once.
// The caller may hear the answer to any ask in its place.
//
// These rules must hold:
//
//   - No slot applies the transaction twice, or before the home has decided to commit.
//   - Once the home has decided that, each slot has applied it or still has its intent.
//   - If the caller reports that it has not happened, it never happens.
//   - If the caller returns nil, each slot has applied it for good.
//   - Without the caller and further faults, all intents and the decision can still go away.
//
// The model has no other transactions and no reads: package isolation has those.
//
// Each call of planted turns one rule of the protocol off. The tests plant each such defect, and
// expect the search to find it. With -v they print a shortest counterexample.
package commit
