// Package additions visits every state of one counter to which three transactions add.
//
// A transaction prepares its addition and is decided later, or commits in one step. Its addition
// may ask for an expiry, which counts if it makes the key. It may have read, under other keys, all
// that was decided before it began. A plain write sets the counter to text, or to a number near the
// limit, with or without an expiry. Time passes, and expired entries are deleted. One Linearizable
// read looks at the counter.
//
// These rules must hold:
//
//   - A prepared addition can be applied: the key holds an integer, and the sum fits.
//   - It is applied to the entry that it was prepared on, and the order of the resolves does not
//     decide when the key expires.
//   - A read that shows an addition also shows those that its transaction may have depended on.
//   - No transaction that begins while the read waits is prepared before it.
//
// Package commit has logs, failovers and the decision. Package isolation has the other keys.
//
// Each call of planted turns one rule of the protocol off. The tests plant each such defect, and
// expect the search to find it. With -v they print a shortest counterexample.
package additions
