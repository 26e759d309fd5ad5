package mux

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

// MaxNodes is the highest number of a node.
const MaxNodes = 9999

// Name returns the ID of a host's node. Numbers begin at 1.
func Name(host cluster.NodeID, number int) cluster.NodeID {
	if number == 1 {
		return host
	}
	return host + "#" + cluster.NodeID(strconv.Itoa(number))
}

// Parse is the reverse of Name.
func Parse(id cluster.NodeID) (host cluster.NodeID, number int) {
	if i := strings.LastIndexByte(string(id), '#'); i > 0 {
		n, err := strconv.Atoi(string(id[i+1:]))
		if err == nil && n > 1 && n <= MaxNodes && Name(id[:i], n) == id {
			return id[:i], n
		}
	}
	return id, 1
}

// Mux shares a transport. It is safe for concurrent use.
type Mux struct {
	host    cluster.NodeID
	cluster string
	outer   transport.Transport
	inner   transport.Transport // dials itself
}

// New shares the transport of a host among its nodes.
func New(t transport.Transport, host cluster.NodeID) *Mux {
	m := &Mux{host: host, outer: t, inner: transport.NewNetwork().Node(host)}
	if c, ok := t.(transport.Clustered); ok {
		m.cluster = c.ClusterID()
	}
	return m
}

// Node returns the transport of the node with that number. Closing it closes the whole Mux, and the
// host's transport.
func (m *Mux) Node(number int) transport.Transport { return port{m, number} }

// Close closes the streams between the host's nodes, but not its transport. It is idempotent.
func (m *Mux) Close() error { return m.inner.Close() }

// port is the transport of one node.
type port struct {
	*Mux
	number int
}

// Addr implements transport.Transport.
func (p port) Addr() string { return p.outer.Addr() }

// Close implements transport.Transport.
func (p port) Close() error { return errors.Join(p.Mux.Close(), p.outer.Close()) }

// NodeID implements transport.Identified.
func (p port) NodeID() cluster.NodeID { return Name(p.host, p.number) }

// ClusterID implements transport.Clustered.
func (p port) ClusterID() string { return p.cluster }

// Stats implements transport.StatsProvider. The figures are those of the whole host.
func (p port) Stats() transport.Stats {
	if t, ok := p.outer.(transport.StatsProvider); ok {
		return t.Stats()
	}
	return transport.Stats{}
}

// Delays implements cluster.DelayReporter.
func (p port) Delays() cluster.Delays { return cluster.DelaysOf(p.outer) }

func numbered(proto transport.Protocol, number int) transport.Protocol {
	return proto + "#" + transport.Protocol(strconv.Itoa(number))
}

// Dial implements transport.Transport. Without an ID it reaches the first node at the address.
func (p port) Dial(
	ctx context.Context, to transport.Peer, proto transport.Protocol,
) (transport.Stream, error) {
	host, number := Parse(to.ID)
	if number == 1 && p.number == 1 {
		return p.outer.Dial(ctx, to, proto)
	}
	by, at := p.outer, transport.Peer{ID: host, Addr: to.Addr}
	if host == p.host {
		by, at.Addr = p.inner, p.inner.Addr()
	}
	s, err := by.Dial(ctx, at, numbered(proto, number))
	if err != nil {
		return nil, err
	}
	caller := binary.BigEndian.AppendUint16(nil, uint16(p.number))
	if err := s.Send(ctx, transport.Frame{Head: caller}); err != nil {
		_ = s.Close()
		return nil, fmt.Errorf("dial %q: %w: %w", to.ID, transport.ErrUnreachable, err)
	}
	return p.rename(s, number, 0), nil
}

// Handle implements transport.Transport.
func (p port) Handle(proto transport.Protocol, h func(transport.Stream)) (remove func()) {
	accept := func(s transport.Stream) {
		if number, ok := readCaller(s); ok {
			h(p.rename(s, number, callerBytes))
		}
	}
	all := []func(){
		p.outer.Handle(numbered(proto, p.number), hostsOnly(accept)),
		p.inner.Handle(numbered(proto, p.number), accept),
	}
	if p.number == 1 {
		all = append(all, p.outer.Handle(proto, hostsOnly(h)))
	}
	return func() {
		for _, remove := range all {
			remove()
		}
	}
}

// hostsOnly refuses a peer whose own ID is that of another host's node.
func hostsOnly(h func(transport.Stream)) func(transport.Stream) {
	return func(s transport.Stream) {
		if _, number := Parse(s.Peer().ID); number == 1 {
			h(s)
		}
	}
}

const callerBytes = 2

// readCaller returns the number of the node that has dialled.
func readCaller(s transport.Stream) (number int, ok bool) {
	ctx, cancel := context.WithTimeout(context.Background(), transport.DefaultHandshakeTimeout)
	defer cancel()
	f, err := s.Recv(ctx)
	if err != nil {
		return 0, false
	}
	defer f.Release()
	return decodeCaller(f)
}

func decodeCaller(f transport.Frame) (number int, ok bool) {
	if len(f.Head) != callerBytes || len(f.Body) != 0 {
		return 0, false
	}
	number = int(binary.BigEndian.Uint16(f.Head))
	return number, number >= 1 && number <= MaxNodes
}
