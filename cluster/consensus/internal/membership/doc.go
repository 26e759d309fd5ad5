// Package membership is the life of a voter as one value, and the table that changes it.
//
// A [State] has two parts, because they change independently. The [Seat] is the voter's own place
// in its cluster. The [Standing] is what it knows of the cluster as a whole. A voter whose majority
// is lost, for example, must keep its vote, or the cluster could not go on when the disks return.
//
// The package is pure: it has no clock, no network and no files. Package consensus finds out what
// has happened, reports it as an [Event], and goes by the columns of the state that [Next] returns.
// docs/internals/voters.md is generated from the tables.
package membership

//go:generate go run ./gen -o ../../../../docs/internals/voters.md
