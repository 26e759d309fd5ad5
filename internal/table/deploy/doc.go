// Package deploy starts a program on its tables, and looks after them while it runs. It decides
// whether a declaration may start, and when builds, checks, repairs and migrations are due.
//
// A start is one call of [Prepare]:
//
//	prepare.go, startup.go   its steps, and how it is accepted or taken back; begin here
//	build.go                 whether this executable has started before
//	suspicion.go             whether a changed type would misread records
//	dropped.go               the fields that Options.Dropped declares as removed
//	sample*.go               whether a changed function gives records other keys
//	changed_keys.go          what follows then: a repair, or a refusal
//	rivals.go                whether the other running builds agree
//	early_entry.go           how all tables share one wait for a dead process
//	expiry_start.go          the ranks of Options.Expires, and its one refusal
//	expiry_pass.go           Expires.N, which applies a higher rank to the stored records
//	expiry_check.go          how a check lengthens expiries
//	migration_fence.go       whether it names the migrations that it must, and may require others
//	migration_upgrade.go     what becomes of the migrations of v0.9
//	guest.go                 what a command may not do in the directory of a stopped host
//	trials.go                what a start that fails must take back
//
// After the start, these run in the background of the node:
//
//	upkeep*.go, roster.go    which programs run, and which work is due
//	check*.go, tidy.go       Check, and the checks that nobody has asked for
//	migration*.go            migrations, and their catch-up after a rollback
//	sweeper.go               the wait for marks, and for kvctl (kvctl_request.go)
//
// It owns a table's roster, its checks, its accepted declarations and the progress of its
// migrations. It leaves the keys of indexes to package indexing, references to package cascade, and
// kvctl's orders to package orders. Only kvtable imports it.
package deploy
