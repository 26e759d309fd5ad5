// Package steps does long work on a table in small transactions, so that writers hardly wait and a
// failover does not end the work.
//
// It owns how such work is repeated ([Persist]), paced ([Pace]), logged ([Progress]) and kept to
// one process ([WithLease]). It also has the steps that several packages take: [Load], the changes
// of an index's state in the schema, and the removal of empty counters.
//
// It may write records, copies of the schema, counters and leases. It builds on package table, and
// does not decide when any work is due.
package steps
