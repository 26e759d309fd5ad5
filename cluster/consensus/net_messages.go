package consensus

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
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
	want := byte(0)
	if v.WantLease {
		want = 1
		if v.Unstretched {
			want = 2
		}
	} else if v.Sealed.Restarted {
		want = 3 // earlier releases read this as 0
	}
	b = append(b, want)
	b = append(b, v.Sealed.Transition[:]...)
	b = binary.AppendUvarint(b, uint64(v.Sealed.Last))
	b = binary.AppendUvarint(b, uint64(v.Sealed.LSN))
	b = binary.AppendUvarint(b, uint64(v.Sealed.Next))
	b = binary.AppendUvarint(b, v.Seq)
	if v.Answered != 0 {
		b = binary.AppendUvarint(b, v.Answered)
	}
	return b
}

func decodeBeat(b []byte) (v cluster.Beat, err error) {
	r := reader{b: b}
	v.Node.Node = cluster.NodeID(r.text(cluster.MaxNodeID))
	r.copy(v.Node.Store[:])
	v.Incarnation = cluster.Incarnation(r.uint())
	r.copy(v.Group[:])
	v.Epoch = cluster.Epoch(r.uint())
	var want [1]byte
	r.copy(want[:])
	v.WantLease, v.Unstretched = want[0] == 1 || want[0] == 2, want[0] == 2
	v.Sealed.Restarted = want[0] == 3
	r.copy(v.Sealed.Transition[:])
	v.Sealed.Last, v.Sealed.LSN, v.Sealed.Next = cluster.Epoch(r.uint()), cluster.LSN(r.uint()),
		cluster.LSN(r.uint())
	v.Seq = r.uint()
	if len(r.b) > 0 {
		v.Answered = r.uint()
	}
	return v, r.end()
}

func encodeGrant(g cluster.Grant) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(nil, uint64(g.Epoch)), uint64(g.For))
}

func decodeGrant(b []byte) (g cluster.Grant, err error) {
	r := reader{b: b}
	g.Epoch, g.For = cluster.Epoch(r.uint()), time.Duration(min(r.uint(), uint64(cluster.MaxLease)))
	return g, r.end()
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
	r := reader{b: b}
	n := r.uint()
	if n > maxPeers {
		return nil, fmt.Errorf("%w: %d voters", ErrProtocol, n)
	}
	for range n {
		list = append(list, Peer{ID: r.text(cluster.MaxNodeID), Addr: r.text(cluster.MaxAddr)})
	}
	return list, r.end()
}

// reader decodes fields. It keeps the first fault.
type reader struct {
	b   []byte
	err error
}

func (r *reader) fail() {
	if r.err == nil {
		r.err = fmt.Errorf("%w: cut short", ErrProtocol)
	}
	r.b = nil
}

func (r *reader) uint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) copy(to []byte) {
	if len(r.b) < len(to) {
		r.fail()
		return
	}
	r.b = r.b[copy(to, r.b):]
}

func (r *reader) text(limit int) string {
	n := r.uint()
	if n > uint64(limit) || n > uint64(len(r.b)) {
		r.fail()
		return ""
	}
	s := string(r.b[:n])
	r.b = r.b[n:]
	return s
}

func (r *reader) end() error {
	if r.err == nil && len(r.b) > 0 {
		r.err = fmt.Errorf("%w: %d bytes too many", ErrProtocol, len(r.b))
	}
	return r.err
}
