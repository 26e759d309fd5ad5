// Package sqlengine runs one SQL statement on the tables of a store, with SQLite. It knows no
// command, and never writes to the store. Only kvctl may import it, so that no service links
// SQLite.
//
// A [Statement] takes three steps:
//
//  1. [Prepare] compiles it against a virtual table for each table of the store. SQLite's planner
//     tells those which columns it uses, and which fields of the ID it compares with constants.
//  2. [Statement.Copy] reads the records with such IDs, from one snapshot of each source, into an
//     encrypted temporary database.
//  3. [Statement.Rows] or [Statement.Changes] runs it. The virtual tables now read the copy, and
//     index it for joins. They do not apply writes, but list them.
//
// The statement does not run on the copy itself, because only a virtual table can have hidden
// columns. SELECT * must not gain a column when the condition names _id1.
//
// The store does not know which fields of a record form its ID, and this package does not guess.
// So only a tenant and the hidden columns _id1, _id2 and so on narrow a read.
//
//	statement.go  the steps, and the two connections
//	catalog.go    the tables and their columns
//	tokens.go     what must be read from the statement's text
//	plan.go       what the planner tells; narrow.go makes prefixes of that
//	copy.go       the snapshot; row.go turns a record into values
//	cursor.go     reading the copy
//	changes.go    listing the writes
//	values.go     how values look in SQL; collations.go how they compare
//	bools.go      constants that a bool never equals
//	attach.go     SQLite and CSV files
package sqlengine
