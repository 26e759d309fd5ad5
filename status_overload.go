package kv

import "github.com/hessonite/kv/internal/admit"

// OverloadStatus tells whether a node turns requests away with ErrOverloaded, and why.
type OverloadStatus struct {
	// Cause is what cannot keep up. It is empty if the node has turned nothing away for ten
	// seconds. Later releases may add causes.
	//
	//	disk      the disk of this primary
	//	replica   the replica Peer, or the link to it
	//	sync      writers are slowed down to Status.WriteRate
	//	link      the link over which this node forwards writes to Peer, or that primary
	//	answers   the link over which this node answers the reads of Peer
	//	key       transactions or Updates of one key wait for each other
	//	ranges    open transactions have scanned too many ranges, so some have to run again
	//	scans     scans wait for each other while the key index is built
	//	requests  this node cannot carry out the requests of Peer as fast as they arrive
	Cause string
	Peer  string // the ID of a node, if the cause has one
	// Refused counts the requests that this node has turned away since Open. It has every cause.
	Refused map[string]uint64
}

func overloadStatus(s admit.Status) OverloadStatus {
	out := OverloadStatus{Cause: string(s.Cause), Peer: s.Peer, Refused: map[string]uint64{}}
	for cause, n := range s.Refused {
		out.Refused[string(cause)] = n
	}
	return out
}
