// Package load has the two commands of kvctl that bring many entries into a running cluster. import
// adds those of an export or of another store, through the loader. rewind compares a selection with
// a backup, shows a plan, and then writes and deletes the difference.
//
// kvctl does not know the Go types of a table, so both must ask the running service. The files
// table_*.go have what they share for that: the review of records before they are written, the
// comparison of migrations, and the checks of indexes and references afterwards.
//
// The package writes only through a running cluster, and changes nothing in its sources. Only
// package kvctl imports it.
package load
