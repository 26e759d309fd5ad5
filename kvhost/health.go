package kvhost

import (
	"errors"
	"net/http"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/replica"
)

// Health returns the handler of the probes livez and readyz, as kvhttp.Health does for a node.
// readyz answers 200 only while Ready would return nil, so a rolling update can go by it.
//
// livez fails if the host is closed, or if its disk has a fault that the host does not mend by
// itself: a write of its voter has failed, or a store is damaged and cannot be replaced. It does
// not fail while a node waits to be reopened, because the host goes on forwarding requests. It also
// fails once the Run of a part has failed.
func (h *Host) Health() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		opts := []kvhttp.HealthOption{
			kvhttp.Require(func() error { return withoutCause(h.unreadyWithParts()) }),
			kvhttp.RequireAlive(h.voterFault),
			kvhttp.RequireAlive(func() error { return withoutCause(h.parts.runFailure()) }),
		}
		if h.lastingFailure() == nil {
			opts = append(opts, kvhttp.KeepFailed())
		}
		kvhttp.Health(h.telling(), opts...).ServeHTTP(w, r)
	})
}

// lastingFailure returns why a node has failed, if the host can neither reopen nor replace its
// store.
func (h *Host) lastingFailure() error {
	for _, n := range h.Nodes() {
		if s := n.Status(); s.State == replica.Failed && !h.expectsReopening(s) &&
			!h.expectsRepair(h.coord.View(), s) {
			return errors.Join(kv.ErrStorage, s.Reason)
		}
	}
	return nil
}

// voterFault returns an error if a write of the voter has failed. Only a restart brings it back.
func (h *Host) voterFault() error {
	if err := h.coord.Status().Err; errors.Is(err, consensus.ErrDisk) {
		return err
	}
	return nil
}

// telling returns the node whose state says most about the host: one that has failed, or else the
// first. While a copy moves into the first, one that holds a copy speaks for the host.
func (h *Host) telling() *kv.Node {
	best, joins := h.node, h.node.Status().State == replica.Joining
	for _, n := range h.Nodes() {
		switch s := n.Status(); {
		case s.State == replica.Failed:
			return n
		case joins && (s.CanRead || s.State == replica.Following):
			best = n
		}
	}
	return best
}
