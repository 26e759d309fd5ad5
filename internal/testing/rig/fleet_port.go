package rig

import (
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

// The states of a host's port.
const (
	portOpen    int32 = iota
	portRefuses       // as when nobody listens
	portSilent        // as behind a firewall that drops packets
)

// ClosePort lets a host take no new connections until Cure. Those that stand go on, and the host
// can still dial. If silent is set, a dial to the host gets no answer. Otherwise it fails at once.
func (f *Fleet) ClosePort(i int, silent bool) {
	state := portRefuses
	if silent {
		state = portSilent
	}
	f.harm.port[i].Store(state)
}

// dialler is a host's transport. It does not get through to closed ports.
type dialler struct {
	transport.Transport
	harm *harm
}

// NodeID implements transport.Identified.
func (d dialler) NodeID() cluster.NodeID { return d.Transport.(transport.Identified).NodeID() }

// ClusterID implements transport.Clustered.
func (d dialler) ClusterID() string { return d.Transport.(transport.Clustered).ClusterID() }

// Dial implements transport.Transport. Like TCP, it tries a silent port again each second.
func (d dialler) Dial(
	ctx context.Context, to transport.Peer, p transport.Protocol,
) (transport.Stream, error) {
	for began := time.Now(); ; {
		switch state := d.portOf(to); {
		case state == portOpen:
			return d.Transport.Dial(ctx, to, p)
		case state == portRefuses || time.Since(began) >= transport.DefaultHandshakeTimeout:
			return nil, fmt.Errorf("dial %v: %w: its port is closed", to, transport.ErrUnreachable)
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return nil, fmt.Errorf("dial %v: %w", to, ctx.Err())
		}
	}
}

func (d dialler) portOf(to transport.Peer) int32 {
	for i := range d.harm.port {
		state := d.harm.port[i].Load()
		if state != portOpen && id(i) != d.NodeID() &&
			(Index(to.ID) == i || to.Addr == "mem://"+string(id(i))) {
			return state
		}
	}
	return portOpen
}
