// Package gaps remembers ranges of a slot that have no live key, so that scans on disk can skip
// them. The engine decides which slots it watches, and provides the lock.
package gaps
