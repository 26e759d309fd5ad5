// Package synctest is testing/synctest with a guard against a crash of the race detector. All
// bubbles of this repository begin here.
//
// In Go 1.26 the timers of a bubble share one context of the race detector. A timer that falls due
// while nobody waits for it fires later, in the goroutine that looks at it. If another timer fires
// on another processor at that moment, both write to the context. The process then dies of SIGSEGV
// or with "ThreadSanitizer: CHECK failed". Any ticker whose goroutine is busy can cause that.
//
// The runtime does not preempt a timer while it fires. So one processor rules the crash out. The
// detector still finds races: it looks for missing synchronization, not for simultaneous accesses.
package synctest
