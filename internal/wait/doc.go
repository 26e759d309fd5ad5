// Package wait has the ways in which goroutines wait: for a signal (Event), for their share of a
// rate (Limiter), for an LSN (LSNHeap), between retries (Backoff, Pauses, Sleep), for each other
// (Tasks), and for how long at most (Timeouts).
package wait
