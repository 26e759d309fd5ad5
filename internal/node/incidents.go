package node

import (
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/internal/node/lease"
	"github.com/hessonite/kv/replica"
)

// incidents decides which changes of state an operator should read about. Each incident is one line
// at WARN with its cause and a remedy, or at ERROR if it does not go away by itself. Ordinary
// changes are logged at INFO, and the steps of a sync at DEBUG. Only the driver uses it.
type incidents struct {
	sealed bool          // a failover has begun, and is not over for this node
	served bool          // this node has led or followed since it was opened
	out    time.Time     // since when this replica has been behind; zero: it has caught up
	next   time.Duration // how long it must be behind before the next line about that
}

// firstWord is how long a replica may be behind before that is logged. Most have caught up by then.
const firstWord = 10 * time.Second

// of returns the message and the remedy for a transition, or "" if it is no incident.
func (i *incidents) of(t replica.Transition) (msg, remedy string) {
	from, to := t.From.State, t.To.State
	if t.Event.Kind == replica.Sealed {
		i.sealed = true
	}
	switch to {
	case replica.Following, replica.Unassigned, replica.Primary:
		i.out = time.Time{}
	}
	// When all hosts start, the first primary comes by a failover too, though none has failed.
	took := i.sealed && i.served && to == replica.Primary
	i.served = i.served || to == replica.Following || to == replica.Primary
	if to == replica.Following || to == replica.Unassigned || to == replica.Primary {
		i.sealed = false
	}
	switch {
	case to == replica.Failed && from != replica.Failed:
		return "this node has failed and serves nothing",
			"repair what the cause names; kvhost then reopens the node, " +
				"otherwise open it again, or Reset it"
	case t.Event.Kind == replica.LeaseLost && t.Cause == lease.ErrOver: //nolint:errorlint // itself
		return "the lease is lost: this primary serves nothing until it has another",
			"check that this node reaches the voters, that a majority of them runs, " +
				"that their disks are not slow, and that no host is paused or starved of CPU time"
	case t.Event.Kind == replica.Sealed && t.Cause != errSealed: //nolint:errorlint // itself
		return "the group is stopped, because its primary lacks acknowledged writes",
			"do what the cause says"
	case took:
		return "this node took over as the primary",
			"find out what became of the node that led before"
	case t.Event.Kind == replica.PatienceOver:
		return "gave up copying the group's data",
			"check the primary and the network, then let the node join again"
	case from == replica.Following && t.Event.Kind == replica.LinkLost:
		// This is not logged here. The primary warns of a replica that stays away, and a new
		// primary of the old one.
		i.out, i.next = t.At, firstWord
	case to == replica.Stale && t.Event.Kind == replica.AttemptFailed:
		if i.out.IsZero() {
			i.out, i.next = t.At, firstWord
		}
		if t.At.Sub(i.out) < i.next {
			return "", ""
		}
		i.next = 4 * t.At.Sub(i.out)
		return "this replica does not catch up with the primary",
			"look at the cause; the replica keeps trying"
	}
	return "", ""
}

// ExpectShutdown tells the node that its host has begun to stop. That only changes what it logs.
func (n *Node) ExpectShutdown() { n.Operator.shuttingDown.Store(true) }

// incidentLevel is the level of an incident that other hosts cause. A node that is shutting down
// expects such incidents, because the others may be stopping too.
func (n *Node) incidentLevel() hclog.Level {
	if n.Operator.shuttingDown.Load() {
		return hclog.Info
	}
	return hclog.Warn
}

func (n *Node) logTransition(t replica.Transition) {
	args := []any{"from", t.From.State.String(), "event", t.Event.Kind.String(),
		"to", t.To.State.String(), "attempt", uint64(t.To.Attempt), "epoch", uint64(t.To.Epoch)}
	if t.From.Phase != t.To.Phase && t.To.Phase != replica.NoPhase {
		args = append(args, "phase", t.To.Phase.String())
	}
	if t.Cause != nil {
		args = append(args, "cause", t.Cause)
	}
	msg, remedy := n.incidents.of(t)
	if t.Event.Kind == replica.Sealed {
		if b := n.coord.View().Groups[t.To.Group].Birth; !b.IsZero() && t.To.Epoch == b.Epoch+1 {
			n.incidents.sealed = false // the failover by which a group begins is no incident
		}
	}
	trying := t.From.State == replica.Resyncing && t.To.State == replica.Stale ||
		t.To.State == replica.Resyncing
	switch {
	case msg != "" && t.To.State == replica.Failed:
		n.log.Error(msg, append(args, "remedy", remedy)...)
	case msg != "":
		n.log.Log(n.incidentLevel(), msg, append(args, "remedy", remedy)...)
	case t.From.State == t.To.State || trying:
		n.log.Debug("state changed", args...)
	default:
		n.log.Info("state changed", args...)
	}
}
