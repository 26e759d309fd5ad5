package node

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/replica"
)

// Ready waits until this node can be expected to answer requests, itself or by forwarding them. It
// returns earlier if the coordinator reports that something is configured wrongly.
func (n *Node) Ready(ctx context.Context) error {
	var why, wrong error
	err := n.Wait(ctx, func(s Status) bool {
		why = unready(s, n.coord.View())
		if why != nil {
			if wrong = n.state.Explain(); !errors.Is(wrong, cluster.ErrInvalid) {
				wrong = nil
			}
		}
		return why == nil || wrong != nil
	})
	switch {
	case wrong != nil:
		return fmt.Errorf("%w: %w", why, wrong)
	case err != nil && why != nil && !errors.Is(err, kverr.ErrClosed):
		return n.state.Explained(fmt.Errorf("%w: %w", err, why))
	}
	return err
}

// Explained adds the cause to the error of a request that has found nobody to serve it. The request
// itself knows only that it has waited in vain.
func (n *Node) Explained(err error) error {
	if !n.cfg.Hosted || !errors.Is(err, kverr.ErrNoOwner) && !errors.Is(err, kverr.ErrFenced) {
		return err
	}
	why := n.state.Refusal()
	switch {
	case why == nil:
		return n.state.Explained(err)
	case strings.Contains(err.Error(), why.Error()):
		return err
	}
	return fmt.Errorf("%w: %w", err, why)
}

// unready returns why a request to this node would not be answered now, or nil if it would. The
// readyz probe of package kvhttp follows the same rules.
func unready(s Status, v cluster.View) error {
	switch s.Machine.State {
	case replica.Primary:
		if s.Slots > 0 && !(s.CanRead && s.CanWrite) {
			return kverr.ErrFenced
		} else if s.Slots > 0 {
			return nil
		}
		return unserved(v) // without slots, it forwards every request
	case replica.Draining:
		if !s.CanRead {
			return kverr.ErrFenced
		}
		return nil
	case replica.Following, replica.Resyncing:
		if s.Primary == "" {
			return fmt.Errorf("%w: the group has no primary", kverr.ErrNoOwner)
		}
		return nil
	case replica.Unassigned:
		if _, known := v.Nodes[s.ID]; !known && !s.Worker {
			return errors.New("the cluster does not know this node yet")
		}
		for _, g := range v.Groups {
			if g.Primary.Node == s.ID { // named primary, and has not acted on that yet
				return kverr.ErrFenced
			}
		}
		return unserved(v)
	case replica.Fenced:
		return kverr.ErrFenced
	case replica.Failed:
		return kverr.Both(kverr.ErrStorage, s.Cause)
	}
	return fmt.Errorf("%w: the node is %v", kverr.ErrRecovering, s.Machine.State)
}

// unserved returns an error if no group with slots has a primary.
func unserved(v cluster.View) error {
	for _, g := range v.Groups {
		if !g.Slots.IsEmpty() && !g.Primary.IsZero() {
			return nil
		}
	}
	return fmt.Errorf("%w: no group that has a primary holds slots; "+
		"bring back the nodes that held them, or Join a group if the cluster is new",
		kverr.ErrNoOwner)
}
