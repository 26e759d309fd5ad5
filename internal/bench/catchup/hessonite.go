package catchup

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
)

// FullSync implements Store. The replica loses its whole directory, with its vote.
func (c *Cluster) FullSync(ctx context.Context) (Cost, error) {
	primary, err := c.settle(ctx)
	if err != nil {
		return Cost{}, err
	}
	replica := (primary + 1) % hosts
	c.kill(replica)
	if err := os.RemoveAll(c.dir(replica)); err != nil {
		return Cost{}, err
	}
	// The voters may have lost their leader, which can cost the primary its role.
	var s state
	err = await(ctx, "the replica has left the in-sync set", func() (_ bool, err error) {
		primary, s, err = c.awaitSuccessor(ctx, replica)
		return !slices.Contains(s.InSync, hostName(replica)), err
	})
	if err != nil {
		return Cost{}, err
	}
	cost, _, err := c.measureReturn(ctx, replica, primary, s.Epoch)
	return cost, err
}

// Rejoin implements Store.
func (c *Cluster) Rejoin(ctx context.Context) (Cost, error) {
	if _, err := c.askAll(command{Do: doPrepare}); err != nil {
		return Cost{}, err
	}
	old, err := c.settle(ctx)
	if err != nil {
		return Cost{}, err
	}
	c.network.cut[old].Store(true)
	if _, err := c.ask(old, command{Do: doLostWrites}); err != nil {
		return Cost{}, err
	}
	c.kill(old)
	primary, s, err := c.awaitSuccessor(ctx, old)
	if err != nil {
		return Cost{}, err
	}
	c.network.cut[old].Store(false)
	if _, err := c.ask(primary, command{Do: doLaterWrites}); err != nil {
		return Cost{}, err
	}
	cost, returned, err := c.measureReturn(ctx, old, primary, s.Epoch)
	if err != nil {
		return Cost{}, err
	}
	if returned.Dropped == 0 {
		return Cost{}, errors.New("the old primary had no writes to undo")
	}
	_, err = c.compare(ctx)
	return cost, err
}

// measureReturn starts a host that is down, and measures until it is in sync. From the primary's
// processor time it subtracts that of the third host, which only sends heartbeats meanwhile.
func (c *Cluster) measureReturn(
	ctx context.Context, receiver, primary int, epoch cluster.Epoch,
) (Cost, state, error) {
	third := hosts - receiver - primary // the three numbers add up to hosts
	extraTime := func() time.Duration { return c.processorTime(primary) - c.processorTime(third) }
	extraBefore := extraTime()
	bytesBefore := c.network.received[receiver].Load()
	began := time.Now()
	if err := c.start(ctx, receiver); err != nil {
		return Cost{}, state{}, err
	}
	s, err := c.awaitReturn(ctx, receiver, epoch)
	if err != nil {
		return Cost{}, state{}, err
	}
	cost := Cost{
		Wall:     time.Since(began),
		Sender:   max(extraTime()-extraBefore, 0),
		Receiver: c.processorTime(receiver),
		Bytes:    c.network.received[receiver].Load() - bytesBefore,
	}
	if _, err := c.settle(ctx); err != nil {
		return Cost{}, state{}, err
	}
	cost.Afterwards = c.processorTime(receiver) - cost.Receiver
	return cost, s, nil
}
