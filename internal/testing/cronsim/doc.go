// Package cronsim plays a year of a schedule on a replicated group with real consumers, and checks
// that each period has one run or lies in a recorded range. It has only tests.
//
// The test sets the nodes' wall clock forward from one event to the next, because an idle year of
// their timers would take hours. So a consumer runs only for a moment at each event, and a long run
// is a handler that sets the clock forward. A failure prints the history. In this directory:
//
//	go test -tags heavy                          a few fixed seeds
//	go test -tags heavy -first 1000 -seeds 200   other seeds
package cronsim
