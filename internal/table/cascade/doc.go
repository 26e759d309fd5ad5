// Package cascade deletes records, with all that their references take along or detach.
//
//	delete*.go     the calls: Delete, DeleteMany and DeleteAll
//	cascade.go     what one transaction deletes; begin here
//	detach.go      the children that stay, and lose a parent
//	deletion.go    the steps of DeleteAll
//	descent.go     a cascade beyond one transaction, with roots.go, vetting.go and ring.go
//	referrers.go   the references in the schemas of their parents
//	orphans.go     the count of records whose parent is missing
//
// It may delete and update records of every table that a reference leads to, and write the list of
// references in a schema. It builds on packages table and steps. Package table declares references,
// and checks them in a write.
package cascade
