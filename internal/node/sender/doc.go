// Package sender is the primary's end of a sync. Package receiver is the replica's end.
//
// Each replica that the primary admits (admit.go) has one [Session]. The session answers the
// replica's offer with a plan (plan.go), streams the shards that the plan names (stream.go), and
// then sends the log and passes acknowledgements to the in-sync set (session.go). If writers are
// faster than a sync, the session slows them down (throttle.go).
//
// # Throttling writers
//
// A replica never catches up if data is written faster than it can receive it. So in these
// situations the primary limits writes to a fraction of the replica's rate, until the replica has
// caught up. Status.WriteRate shows the limit. If several replicas need one, the lowest applies.
//
//   - One half, from the fourth round on.
//   - One half, if the replica replays the log but its lag barely shrinks.
//   - One eighth from the second round on, if the primary evicts keys.
//
// A primary that evicts keys is stricter, because it has little space for the tombstones that
// deltas need. For a sidelined replica, the primary limits writes only to bound its backlog.
package sender
