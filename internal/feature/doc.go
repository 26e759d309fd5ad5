// Package feature names what each feature level enables.
//
// Two successive releases can run in one cluster, so the older one must understand all that the
// newer one writes and sends. New behaviour therefore waits behind a [Gate], which opens when the
// whole cluster has agreed to the gate's level (cluster.View.Level). That level never goes down.
//
// To add a gate, give it a line in the table, at a level that no release knows yet. If that level
// is new, raise cluster.MaxLevel to it. The level of a gate that was released never changes.
package feature
