package kvhost

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/transport"
)

// This file is about hosts without Dir. One that has no address either is a worker: it only dials,
// and the cluster does not know it. One with Advertise is in the view while it sends heartbeats.

// isWorker reports whether the options are those of a worker.
func (c *settings) isWorker() bool {
	return c.Dir == "" && c.Advertise == "" && c.Listen == "" && !c.isPeer
}

// workerID returns an ID that no host has. A node would take that host's groups for its own.
func workerID(name string) string {
	return cmp.Or(name, "worker") + "-" + strings.ToLower(rand.Text()[:10])
}

// port is what the transport of a host's node can do.
type port interface {
	transport.Transport
	transport.Identified
	transport.Clustered
	transport.StatsProvider
	cluster.DelayReporter
}

// loyal is the transport of a node without data. It sends requests only to the cluster whose view
// the host follows. A restored cluster has the same name, IDs and addresses, and would accept them.
type loyal struct {
	port
	coord *consensus.Coordinator
}

// Dial implements transport.Transport.
func (t loyal) Dial(
	ctx context.Context, to transport.Peer, p transport.Protocol,
) (transport.Stream, error) {
	s, err := t.port.Dial(ctx, to, p)
	if p != wire.ProtoRequest && p != wire.ProtoWatch {
		return s, err
	}
	if err != nil {
		return nil, cmp.Or(leftBehind(t.coord), err)
	}
	// Ask second. If another process has the address by then, the stream is dead.
	if err := t.checkGeneration(ctx, to); err != nil {
		_ = s.Close()
		return nil, err
	}
	return s, nil
}

// checkGeneration returns nil if a node is of this host's cluster. A node that has none yet may
// still join any.
func (t loyal) checkGeneration(ctx context.Context, to transport.Peer) error {
	theirs, err := survey.Ask(ctx, t.port, to, survey.NodeProtocol, survey.Decode[survey.Node])
	switch ours := t.coord.Generation(); {
	case errors.Is(err, transport.ErrNoHandler): // the first release cannot tell
		return nil
	case err != nil:
		return err
	case ours.IsZero() || theirs.Generation.IsZero():
		return fmt.Errorf("%w: node %q or this host has not heard of its cluster yet",
			transport.ErrUnreachable, to.ID)
	case ours != theirs.Generation:
		return restartAdvice(fmt.Errorf("%w: node %q is of generation %s, this host of %s",
			consensus.ErrOtherCluster, to.ID, theirs.Generation, ours))
	}
	return nil
}

// leftBehind returns an error if only the voters of another cluster answer.
func leftBehind(c *consensus.Coordinator) error {
	if err := c.Status().Err; errors.Is(err, consensus.ErrOtherCluster) {
		return restartAdvice(err)
	}
	return nil
}

// restartAdvice says how a host without Dir gets into another cluster. It does not go there by
// itself, because its program may hold locks, versions and cached entries of the old one.
func restartAdvice(err error) error {
	return alias{fmt.Errorf("%w; the cluster was restored, recovered or founded anew: "+
		"close this host and open it again to use the new one", err), survey.ErrForeign}
}

// forgetDeparted removes killed hosts without Dir from the view, until this host closes.
func (h *Host) forgetDeparted() {
	for sleep(h.life, time.Second) {
		if h.coord.Status().Leader != h.cfg.ID {
			continue
		}
		ctx, cancel := context.WithTimeout(h.life, h.stretch(signOffTimeout))
		v := h.coord.View()
		for id, n := range v.Nodes {
			if _, member := v.GroupOf(id); member || n.Kind != cluster.MemoryStore {
				continue
			}
			// The leader refuses this without an entry in its log while the node is alive. A node
			// that was only cut off announces itself again.
			if _, err := h.coord.Propose(ctx, cluster.Forget{Node: n.MemberID()}); err == nil {
				h.cfg.Logger.Info("a host without data has left", "host", id)
			}
		}
		cancel()
	}
}
