// Package read carries out the reads and scans of a node. A [Server] answers from the node's own
// store where it may, and forwards everything else to the primary of the slot.
//
// A primary reads first, and checks afterwards that it may answer: it may have been stopped in
// between. Nobody may see an entry as gone before the log says so. So a read that finds an expired
// entry has package write append its deletion.
//
//	get.go, many.go  reads of keys, and the rules for replicas
//	committed.go     what a read waits for, so that no failover takes its answer back
//	scan files       pages, counts, and DeletePrefix, which deletes what a scan yields
//	cached.go        reads of many keys or values into one buffer
//	look.go          tells whether ordinary reads were of one moment
//	snapshot.go      waits and counts for the snapshots of queries
//	touch.go         a read that prolongs its entry
//	forward files    both ends of a forwarded read
//	run.go           where reads meet the conflict table
//	early.go         reads of a run that do not wait for the commit
//	keep_up.go       what other reads wait for, so that they do not fall behind such a run
package read
