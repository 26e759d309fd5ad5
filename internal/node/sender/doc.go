// Package sender is the primary's end of a sync. Package receiver is the replica's end.
//
// Each replica that the primary admits (admit.go) has one [Session]. The session answers the
// replica's offer with a plan (plan.go), streams the shards that the plan names (stream.go), and
// then sends the log and passes acknowledgements to the in-sync set (session.go). If writers are
// faster than a sync, the session slows them down (throttle.go).
package sender
