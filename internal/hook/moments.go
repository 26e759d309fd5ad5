package hook

import "github.com/hessonite/kv/cluster"

// Scope is what a call of a table may read.
type Scope struct {
	Prefix string // of all keys
	// Home begins with the {tag} of the partition in which the call will probably stay. It is empty
	// if there is no such partition.
	Home string
	// ReadsOnce says that the call is one GetMany or one Scan. If it is not, TryTransaction may fail.
	ReadsOnce bool
}

// Moments are the ways in which several reads through Node.Reader can see one moment, from the
// cheapest to the dearest. Reader is kv.Reader. Each method calls f with a Reader that is good
// until f returns. If a try returns false, the caller drops all that f has found, and its error.
type Moments[Reader any] interface {
	// TryHere calls f at most once, with ordinary reads on the primary. It succeeds if nobody has
	// written to the scope meanwhile, in the shards that f has read.
	TryHere(in Scope, f func(Reader)) (done bool)
	// TryTransaction calls f once, with an optimistic transaction that takes no locks. It reads this
	// host's copy if there is one. An error means that the primary could not be asked.
	TryTransaction(in Scope, f func(Reader)) (done bool, _ error)
	// Snapshot calls f with a snapshot of the scope. If a read of f fails because it has left the
	// home, or is the first and has got no snapshot, Snapshot calls f again, with a later one.
	Snapshot(in Scope, f func(Reader) error) error
}

// Pinned is the door of a snapshot that Moments has made.
type Pinned interface {
	// LogEnds yields the slots that the snapshot has pinned so far, by their groups, each with where
	// that group's log ended then. It costs no request.
	LogEnds(yield func(cluster.SlotSet, cluster.Version) bool)
	// HasSurvived fails with kv.ErrVersionGone if a failover has dropped a version of a key's group.
	HasSurvived(key []byte, v cluster.Version) error
}
