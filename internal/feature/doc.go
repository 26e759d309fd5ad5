// Package feature names what each feature level enables.
//
// Hosts of v0.9 can run beside this release, so they must understand all that it writes and sends.
// New behaviour therefore waits behind a [Gate], which opens when the whole cluster has agreed to
// the gate's level (cluster.View.Level). That level never goes down, and is at least the [Floor].
//
// To add a gate, give it a line in the table, at a level that no release knows yet. If that level
// is new, raise cluster.MaxLevel to it. The level of a gate that was released never changes.
// When the Floor rises to it, the gate goes, together with the code for lower levels.
package feature
