//go:build heavy

package transport

import (
	"errors"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestWatchesTakeNoStreamOfTheCluster(t *testing.T) {
	testkit.RealTime(t)
	a := listen(t, TCPOptions{NodeID: "a"})
	b := listen(t, TCPOptions{NodeID: "b", MaxConns: 2, MaxPeerConns: 2})
	for _, p := range []Protocol{"watch", "watch#2", "replicate", "raft"} {
		b.Handle(p, func(s Stream) { s.Recv(t.Context()) })
	}
	for i, c := range []struct {
		proto Protocol
		want  error
	}{
		{"watch", nil}, {"watch#2", nil}, {"watch", ErrTooManyStreams},
		{"replicate", nil}, {"raft", nil}, {"raft", ErrTooManyStreams},
	} {
		_, err := a.Dial(t.Context(), Peer{Addr: b.Addr()}, c.proto)
		if !errors.Is(err, c.want) || err != nil && !errors.Is(err, ErrUnreachable) {
			t.Errorf("dial %d, for %q: %v, want %v", i, c.proto, err, c.want)
		}
	}
}
