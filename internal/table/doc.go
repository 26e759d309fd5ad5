// Package table is the core of package kvtable, without the Go types of the records. A value of
// type any is a *T here and in all packages below, and kvtable only converts.
//
// It owns the declarations of tables, indexes, sums, searches, references, sequences and
// migrations, and what happens to single records within the caller's transaction or Reader:
//
//	table.go, key*.go          declarations, and the keys that their functions return
//	read.go, write.go          the read and the write of a record
//	value.go, unknown.go       from a value to its bytes and back, without losing a field
//	schema.go, marks.go        which indexes are stored, and which records they may lack
//	span.go, index.go, link.go the ranges of keys that the other packages walk
//	query.go                   Query, and the walk of a table; plans are in package query
//	moment.go                  how the reads of a call come to be of one moment
//
// It opens no transaction that writes, and starts no goroutine. Of the packages below this
// directory, it imports only format, keypart, words and bulkread. These build on it:
//
//	query     selections, plans, and the totals of sums
//	steps     long work in small transactions, and Load
//	cascade   deletions that obey references
//	indexing  builds, audits and repairs of stored indexes
//	orders    what kvctl orders: edits, deletions and reviews
//	deploy    starts, rosters, background checks and migrations
//
// Key, Query, Options, Total and TakenError each have a public twin in kvtable, which has their
// documentation. An alias would hide their fields and methods from godoc.
package table
