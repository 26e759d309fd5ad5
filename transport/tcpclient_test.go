package transport

import (
	"errors"
	"testing"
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
