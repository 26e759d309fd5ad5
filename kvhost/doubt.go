package kvhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/transport"
)

// This file keeps a host within one cluster. The coordinator knows whether there is reason to doubt
// it. A restored or newly founded cluster has the same name, IDs and addresses as the old one, so
// only the generation tells them apart.

// refusal returns why the host's nodes take no request, or nil. It does not wait.
func (h *Host) refusal() error { return h.advised(h.coord.Refusal()) }

// advised adds to an error of the coordinator what only the host knows about the remedy.
func (h *Host) advised(err error) error {
	other := errors.Is(err, consensus.ErrOtherCluster)
	switch {
	case other && h.cfg.Dir == "":
		// It does not go there by itself, because its program may hold locks, versions and cached
		// entries of the old cluster.
		err = fmt.Errorf("%w; if the cluster was restored, recovered or founded anew, "+
			"close this host and open it again to use the new one", err)
	case errors.Is(err, consensus.ErrMajorityLost) && !other:
		return fmt.Errorf("%w; the command is `kvctl recover -dir DIR`, with that host's Dir", err)
	}
	if other {
		return alias{err, survey.ErrForeign}
	}
	return err
}

// findTimeout is how long Open asks the peers before it founds a cluster around a standalone store.
const findTimeout = time.Second

// checkNoCluster refuses to take over a standalone store while a peer has a cluster already.
func (h *Host) checkNoCluster(ctx context.Context) error {
	if !h.cfg.isPeer || !h.cfg.toAdopt() || holds(h.cfg.Dir, adoptingDir) {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(h.cfg.peers),
		func(p consensus.Peer) bool { return p.ID == h.cfg.ID })
	if ids := consensus.Find(asking, h.transport, others); len(ids) > 0 {
		return alias{invalid("%s holds the data of a standalone node, and peers %q run a cluster "+
			"already; to keep their data, move this directory away; to keep this data, stop them, "+
			"move their directories away, and start this host first; what only the other side "+
			"holds is lost", h.cfg.Dir, ids), consensus.ErrOtherCluster}
	}
	return ctx.Err()
}

// port is what the transport of a host's node can do.
type port interface {
	transport.Transport
	transport.Identified
	transport.Clustered
	transport.StatsProvider
	cluster.DelayReporter
}

// loyal is the transport of a host's node. It sends requests only to the cluster whose view the
// host follows, and only once that cluster has admitted this process.
type loyal struct {
	port
	host *Host
}

// Dial implements transport.Transport.
func (t loyal) Dial(
	ctx context.Context, to transport.Peer, p transport.Protocol,
) (transport.Stream, error) {
	if p != survey.NodeProtocol {
		if err := t.host.awaitAdmission(ctx); err != nil {
			return nil, cmp.Or(t.host.refusal(), fmt.Errorf("%w: %w", transport.ErrUnreachable, err))
		}
	}
	s, err := t.port.Dial(ctx, to, p)
	if p != wire.ProtoRequest && p != wire.ProtoWatch {
		return s, err
	}
	if err != nil {
		return nil, cmp.Or(t.host.refusal(), err)
	}
	// Ask second. If another process has the address by then, the stream is dead.
	if err := t.checkGeneration(ctx, to); err != nil {
		_ = s.Close()
		return nil, err
	}
	return s, nil
}

// errNotAdmitted is the error of a host whose ID belongs to another process.
var errNotAdmitted = errors.New("the cluster still knows another process under this ID; " +
	"if that lasts, two hosts have the same ID")

// isListedIn reports whether a view lists this process.
func (h *Host) isListedIn(v cluster.View) bool {
	listed, known := v.Nodes[cluster.NodeID(h.cfg.ID)]
	return known && uint64(listed.Incarnation) == h.incarnation.Load()
}

// awaitAdmission waits while the view lists another process under this host's ID. That is the one
// before a restart, or else this process runs on a copy of a directory whose host still runs.
func (h *Host) awaitAdmission(ctx context.Context) error {
	for {
		v := h.coord.View()
		if _, known := v.Nodes[cluster.NodeID(h.cfg.ID)]; !known || h.isListedIn(v) {
			return nil
		}
		if !sleep(ctx, readyPoll) {
			return errNotAdmitted
		}
	}
}

// checkGeneration returns nil if a node is of this host's cluster. A node that has none yet may
// still join any.
func (t loyal) checkGeneration(ctx context.Context, to transport.Peer) error {
	theirs, err := survey.Ask(ctx, t.port, to, survey.NodeProtocol, survey.Decode[survey.Node])
	switch ours := t.host.coord.Generation(); {
	case err != nil:
		return err
	case ours.IsZero() || theirs.Generation.IsZero():
		return fmt.Errorf("%w: node %q or this host has not heard of its cluster yet",
			transport.ErrUnreachable, to.ID)
	case ours != theirs.Generation:
		return t.host.advised(fmt.Errorf("%w: node %q is of generation %s, this host of %s",
			consensus.ErrOtherCluster, to.ID, theirs.Generation, ours))
	}
	return nil
}
