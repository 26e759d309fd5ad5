// Package serve carries out the reads, writes and scans of a node. A Server answers from the node's
// own store where it may, and forwards everything else to the primary of the slot. It also appends
// the deletions that no caller asks for: of expired entries, evicted entries and old receipts.
//
// A write passes through write.go, which finds its primary; write_decide.go, which turns operations
// into records; and write_append.go, which appends them. try.go and once.go repeat a write whose
// outcome is unknown. The forward files hold both ends of a forwarded request. The run files are
// where reads and writes meet the conflict table, and message.go carries the requests of package
// txn.
package serve
