//go:build heavy

package transport

import (
	"errors"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func client(t *testing.T, o TCPOptions) Transport {
	t.Helper()
	c, err := NewTCPClient(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func TestClientsTakeNoStreamOfTheCluster(t *testing.T) {
	testkit.RealTime(t)
	a, c := listen(t, TCPOptions{NodeID: "a"}), client(t, TCPOptions{NodeID: "a"})
	b := listen(t, TCPOptions{NodeID: "b", MaxConns: 2, MaxPeerConns: 1})
	b.Handle("raft", func(s Stream) { s.Recv(t.Context()) })
	for i, d := range []struct {
		from Transport
		want error
	}{{c, nil}, {c, nil}, {c, ErrTooManyStreams}, {a, nil}} {
		_, err := d.from.Dial(t.Context(), Peer{Addr: b.Addr()}, "raft")
		if !errors.Is(err, d.want) {
			t.Errorf("dial %d: %v, want %v", i, err, d.want)
		}
	}
	if _, err := NewTCPClient(TCPOptions{NodeID: "c", Advertise: "c:1"}); err == nil {
		t.Error("a client has an address")
	}
}

func TestStarvedClientStretchesNoTimeOut(t *testing.T) {
	testkit.RealTime(t)
	a, c := listen(t, TCPOptions{NodeID: "a"}), client(t, TCPOptions{NodeID: "c"})
	b := listen(t, TCPOptions{NodeID: "b"})
	b.Handle("test", func(s Stream) { s.Recv(t.Context()) })
	dial := func(from Transport) {
		if _, err := from.Dial(t.Context(), Peer{Addr: b.Addr()}, "test"); err != nil {
			t.Fatal(err)
		}
	}
	dial(c)
	starve(t)
	waitFor(t, func() bool { return cluster.DelaysOf(c).Own > 0 })
	dial(a) // a report of c would arrive before that of a
	waitFor(t, func() bool { return cluster.DelaysOf(b).Hosts["a"] > 0 })
	if d, heard := cluster.DelaysOf(b).Hosts["c"]; heard {
		t.Errorf("the client has reported %v", d)
	}
}
