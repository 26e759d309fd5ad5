package consensus

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/codec"
)

// The bodies of requests and answers. Package wire has their heads.

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func encodeBeat(v cluster.Beat) []byte {
	b := appendText(nil, string(v.Node.Node))
	b = append(b, v.Node.Store[:]...)
	b = binary.AppendUvarint(b, uint64(v.Incarnation))
	b = append(b, v.Group[:]...)
	b = binary.AppendUvarint(b, uint64(v.Epoch))
	want := byte(0) // a release reads the values that it does not know as 0
	switch {
	case v.WantLease && v.Idle && v.Unstretched:
		want = 6
	case v.WantLease && v.Idle:
		want = 5
	case v.WantLease && v.Unstretched:
		want = 2
	case v.WantLease:
		want = 1
	case v.Sealed.Restarted: // such a process has held no lease
		want = 3
	case v.Unstretched:
		want = 4
	}
	b = append(b, want)
	b = append(b, v.Sealed.Transition[:]...)
	b = binary.AppendUvarint(b, uint64(v.Sealed.Last))
	b = binary.AppendUvarint(b, uint64(v.Sealed.LSN))
	b = binary.AppendUvarint(b, uint64(v.Sealed.Next))
	b = binary.AppendUvarint(b, v.Seq)
	named := !v.Transition.IsZero()
	if v.Answered != 0 || v.Renewal > 0 || named {
		b = binary.AppendUvarint(b, v.Answered)
	}
	if v.Renewal > 0 || named {
		b = binary.AppendUvarint(b, uint64(max(v.Renewal, 0)))
	}
	if named {
		b = append(b, v.Transition[:]...)
	}
	return b
}

func decodeBeat(b []byte) (v cluster.Beat, err error) {
	r := &codec.Decoder{B: b}
	v.Node.Node = cluster.NodeID(r.TextUpTo(cluster.MaxNodeID))
	v.Node.Store = r.ID()
	v.Incarnation = cluster.Incarnation(r.Uvarint())
	v.Group = r.ID()
	v.Epoch = cluster.Epoch(r.Uvarint())
	want := r.U8()
	v.Idle = want == 5 || want == 6
	v.WantLease = want == 1 || want == 2 || v.Idle
	v.Unstretched = want == 2 || want == 4 || want == 6
	v.Sealed.Restarted = want == 3
	v.Sealed.Transition = r.ID()
	v.Sealed.Last = cluster.Epoch(r.Uvarint())
	v.Sealed.LSN, v.Sealed.Next = cluster.LSN(r.Uvarint()), cluster.LSN(r.Uvarint())
	v.Seq = r.Uvarint()
	if len(r.B) > 0 {
		v.Answered = r.Uvarint()
	}
	if len(r.B) > 0 {
		v.Renewal = time.Duration(min(r.Uvarint(), uint64(cluster.MaxLease)))
	}
	if len(r.B) > 0 {
		v.Transition = r.ID()
	}
	return v, wire.End(r)
}

func encodeGrant(g cluster.Grant) []byte {
	b := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(g.Epoch)), uint64(g.For))
	if g.SendEarly {
		b = append(b, 1)
	}
	return b
}

func decodeGrant(b []byte) (g cluster.Grant, err error) {
	r := &codec.Decoder{B: b}
	g.Epoch = cluster.Epoch(r.Uvarint())
	g.For = time.Duration(min(r.Uvarint(), uint64(cluster.MaxLease)))
	if bytes.Equal(r.B, []byte{1}) {
		g.SendEarly = r.U8() == 1
	}
	return g, wire.End(r)
}

func encodePeers(list []Peer) []byte {
	b := binary.AppendUvarint(nil, uint64(len(list)))
	for _, p := range list {
		b = appendText(appendText(b, p.ID), p.Addr)
	}
	return b
}

// maxPeers limits a list of voters.
const maxPeers = 64

func decodePeers(b []byte) (list []Peer, err error) {
	r := &codec.Decoder{B: b}
	n := r.Uvarint()
	if n > maxPeers {
		return nil, fmt.Errorf("%w: %d voters", ErrProtocol, n)
	}
	for range n {
		id := r.TextUpTo(cluster.MaxNodeID)
		list = append(list, Peer{ID: id, Addr: r.TextUpTo(cluster.MaxAddr)})
	}
	return list, wire.End(r)
}
