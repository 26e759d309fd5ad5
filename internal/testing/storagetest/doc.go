// Package storagetest is the test suite that every storage.Engine must pass.
//
// The suite runs an engine beside a model. The model is the list of all log entries, from which the
// state at any LSN follows. Whatever the engine reports must be the model's state at the LSN that
// the engine claims. That holds for Get, Scan, Count, Due and Stats, and for a sync to another
// engine. Package rapid draws the operations. It prints the seed of a failure and shrinks it.
package storagetest
