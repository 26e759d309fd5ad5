// Package tableformat is the stored format of tables, which docs/reference/formats.md describes.
// Package kvtable uses it with the Go types of the records, and package rawtable without them.
//
//	layout.go     the keys of a table
//	record.go     the value of a record
//	schema.go     the list of indexes
//	types.go      the types of the programs, and the secret of cursors
//	accepted.go   the declarations with which programs have started
//	roster.go     the programs that are running
//	checks.go     what their checks have found
//	sum.go        the counters of sums
//	review.go     kvctl's question whether a program can read some records
//	reference.go  kvctl's question which records refer to a missing one
//	change.go     the writes that replace a record
//	delete.go     the writes that delete records
//
// IDs and index keys are the texts of package keypart, without a hash tag. Only Layout adds one.
package tableformat
