package main

import "github.com/hessonite/kv/replica"

// meanings say what has happened when a node gets an event.
var meanings = map[replica.EventKind]string{
	replica.Opened:   "The store is open, and the node knows the view.",
	replica.Deadline: "The time limit of the current state or phase has passed.",
	replica.Follow:   "The view lists this node as a replica.",
	replica.Lead:     "The view names this node as the primary.",
	replica.Unlisted: "The view lists this node in no group.",
	replica.Sealed: "A failover has begun, and the event carries the new epoch. From now on,\n" +
		"the node accepts nothing from an older epoch. A replica that has a base reconnects,\n" +
		"and names the new epoch when it does. The old primary is still in the older epoch,\n" +
		"so it refuses the connection.",
	replica.HandOverBegun:     "A hand-over from this node to a successor has begun.",
	replica.HandOverCancelled: "The coordinator has cancelled the hand-over.",
	replica.LeaseGranted:      "The node has received a lease to serve as primary.",
	replica.LeaseLost:         "The node no longer has a lease.",
	replica.LinkUp:            "The primary has accepted the replica's connection.",
	replica.AnsweredStaged: "The primary has answered the offer, and will send at least one " +
		"shard.",
	replica.AnsweredLog: "The primary has answered the offer, and will send only the log.",
	replica.Received:    "Every shard is complete in the staging store.",
	replica.Refetch: "The primary's log no longer holds the records that the replica " +
		"needs next.",
	replica.CaughtUp:  "The staging store has caught up with the primary.",
	replica.InStep:    "The base has caught up with the primary. No staging store was needed.",
	replica.Installed: "The install is complete and durable.",
	replica.Behind: "The replica has fallen too far behind to catch up from the " +
		"primary's log.",
	replica.AttemptFailed: "The attempt has ended with an error.",
	replica.LinkLost:      "The link to the primary has broken or gone silent.",
	replica.PatienceOver: "A joining node has made no progress for the time set by the " +
		"option SyncPatience.",
	replica.Detach:       "The node is told to leave its group, and to keep its data.",
	replica.StorageFault: "The storage engine has failed.",
	replica.Reset:        "The node is told to leave its group, and to delete its data.",
	replica.Close:        "The node is being closed.",
	replica.Reopened: "The storage engine of a failed node has been closed and opened " +
		"again.",
}

// plainChecks spell out the texts of replica.Freshness, which are fragments of errors.
var plainChecks = map[string]string{
	"its attempt is the machine's": "" +
		"The event is not left over from an earlier attempt to sync: it has the current " +
		"attempt number.",
	"the state and phase that armed it are the present ones": "" +
		"The node is still in the state and phase that set the deadline.",
	"its group is the machine's, if that has one": "" +
		"If the node has a group, the event names that group.",
	"its group and epoch are the machine's, if that has a group": "" +
		"If the node has a group, the event names that group and the node's current epoch.",
	"its epoch is not below the machine's, if it is of the same group": "" +
		"If the event names the node's group, the event's epoch is not lower than the node's " +
		"epoch.",
	"its view is above the one that was given up on": "" +
		"The event's view is newer than any view that the node has given up on.",
	"it names a group and an epoch": "" +
		"The event names a group and an epoch. If not, the node refuses the event as malformed.",
}
