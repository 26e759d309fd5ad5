package receiver

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
)

// A sync drops the records that the primary does not have. That is right for records that were
// never committed, and after a forced failover. Otherwise the primary's disk has lost them, and
// this member may hold the last copy. So each member remembers the last commit point, and stops the
// group rather than drop a record below it.

var errPrimaryLacks = errors.New("the primary lacks committed records")

// keepCommitted ends the attempt and stops the group if the answer would drop committed records.
func (a *Attempt) keepCommitted(ctx context.Context, ans *wire.Answer) error {
	rcv := a.rcv
	missing := rcv.link.LastCommit.MissingIn(ans, rcv.engine.Base())
	if missing == 0 {
		return nil
	}
	ctx, cancel := rcv.cfg.WithTimeout(ctx, rcv.cfg.ProposeTimeout)
	defer cancel()
	_, err := rcv.env.Propose(ctx, func(v cluster.View) (cluster.Command, error) {
		g, ok := v.Groups[a.Group]
		if !ok || g.Epoch != a.Epoch || g.Transition.Kind == cluster.Failover {
			return nil, nil // the next attempt looks at the next primary
		}
		return cluster.BeginDispute(g, rcv.cfg.ID), nil
	})
	return errors.Join(fmt.Errorf("%w: this node keeps %d of them", errPrimaryLacks, missing), err)
}
