package mux

import "github.com/hessonite/kv/transport"

// renamed is a stream whose peer is one of a host's nodes.
type renamed struct {
	transport.Stream
	peer transport.Peer
}

// Peer implements transport.Stream.
func (s renamed) Peer() transport.Peer { return s.peer }

type trier interface{ TrySend(transport.Frame) bool }

// counter leaves out the bytes that this package has received for itself.
type counter struct {
	all transport.ArrivalCounter
	own int64
}

// Arrived implements transport.ArrivalCounter.
func (c counter) Arrived() int64 { return c.all.Arrived() - c.own }

// rename returns a stream to a host as one to its node, with the same optional interfaces.
func (m *Mux) rename(s transport.Stream, number int, received int64) transport.Stream {
	r := renamed{s, s.Peer()}
	if r.peer.ID == m.host {
		r.peer.Addr = m.outer.Addr()
	}
	r.peer.ID = Name(r.peer.ID, number)
	try, tries := s.(transport.TrySender)
	count, counts := s.(transport.ArrivalCounter)
	switch {
	case tries && counts:
		return &struct {
			renamed
			trier
			counter
		}{r, try, counter{count, received}}
	case tries:
		return &struct {
			renamed
			trier
		}{r, try}
	case counts:
		return &struct {
			renamed
			counter
		}{r, counter{count, received}}
	}
	return &r
}
