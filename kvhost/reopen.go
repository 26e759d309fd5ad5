package kvhost

import (
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
)

// A host reopens a node that has failed for a cause which may pass: its disk was full, read-only or
// too slow, or no file descriptor was left. The node stays the same *kv.Node.

// The pause between two tries doubles, because each may read the whole store. It begins anew when
// the node has not failed for reopenCalm after the last pause.
const (
	reopenFirst = time.Second
	reopenMost  = 30 * time.Second
	reopenCalm  = time.Minute
)

// reopening is when the host next tries to reopen a node.
type reopening struct {
	pause time.Duration
	next  time.Time
}

// expectsReopening reports whether the node has failed, and the host goes on trying to reopen it.
func (h *Host) expectsReopening(s kv.Status) bool {
	return s.State == replica.Failed && h.cfg.Dir != "" && node.Reopens(s.Reason)
}

// reopenIfDue tries to reopen a node that has failed, unless the last try is too recent.
func (h *Host) reopenIfDue(n *kv.Node, s kv.Status, r reopening) reopening {
	if time.Now().Before(r.next) {
		return r
	}
	if time.Since(r.next) > reopenCalm {
		r.pause = 0
	}
	if err := hook.NodeOf(n).Operator.Reopen(h.life); err != nil {
		h.cfg.Logger.Debug("a failed node is not reopened yet", "node", s.ID, "error", err)
	} else {
		h.cfg.Logger.Info("a failed node was reopened", "node", s.ID, "cause", s.Reason)
	}
	r.pause = wait.Double(r.pause, reopenFirst, reopenMost)
	r.next = time.Now().Add(r.pause)
	return r
}
