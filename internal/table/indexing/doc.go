// Package indexing makes the stored keys of indexes and sums agree with the records.
//
//	build*.go           takes a new index through its states, until it answers queries
//	drop.go             drops an index, or its uniqueness
//	sweep.go            works off the marks of writers that lack an index
//	audit.go            finds out what is wrong, with ledger.go and moving_snapshot.go
//	repair.go           repairs what an audit has found
//	sum_check.go        compares and corrects the counters of sums
//	expiry.go           counts the expiries that contradict Options.Expires, during an audit
//
// It may write entries, claims, counters, marks, the listings in records, and the state of an index
// in the schema. It changes no record's value. It builds on packages table and steps, and knows
// nothing of other running programs: package deploy decides when its work is due and safe.
package indexing
