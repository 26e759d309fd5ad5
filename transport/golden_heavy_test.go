//go:build heavy

package transport

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// Releases in a row form one cluster, whoever dials; releases further apart say why they do not.
func TestVersionsMeet(t *testing.T) {
	testkit.RealTime(t)
	for _, c := range []struct {
		name         string
		older, newer [2]uint16
		chosen       uint16 // 0 for none
	}{
		{"same", [2]uint16{1, 1}, [2]uint16{1, 1}, 1},
		{"N-1 and N", [2]uint16{1, 1}, [2]uint16{1, 2}, 1},
		{"N and N+1", [2]uint16{1, 2}, [2]uint16{2, 3}, 2},
		{"N-1 and N+1", [2]uint16{1, 1}, [2]uint16{2, 3}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			older, newer := listenAs(t, TCPOptions{NodeID: "older"}, c.older), listenAs(t, TCPOptions{NodeID: "newer"}, c.newer)
			for _, ends := range [][2]*tcpTransport{{older, newer}, {newer, older}} {
				from, to := ends[0], ends[1]
				to.Handle("test", func(s Stream) { s.Recv(context.Background()) })
				h := hello{oldest: from.versions[0], newest: from.versions[1], node: "x", proto: "test"}
				if code, chosen, err := to.judge(h, nil); chosen != c.chosen || (code == answerOK) != (c.chosen != 0) {
					t.Errorf("%s answers %s with version %d, %v; want %d", to.o.NodeID, from.o.NodeID, chosen, err, c.chosen)
				} else if err == nil {
					to.leave(h.peer(), h.proto)
				}
				s, err := from.Dial(t.Context(), Peer{ID: to.o.NodeID, Addr: to.Addr()}, "test")
				switch {
				case c.chosen != 0 && err != nil:
					t.Errorf("%s dials %s: %v", from.o.NodeID, to.o.NodeID, err)
				case c.chosen != 0:
					s.Close()
				case !errors.Is(err, ErrVersion) || !strings.Contains(err.Error(), "speaks 1 to 1") ||
					!strings.Contains(err.Error(), "speaks 2 to 3") ||
					!strings.Contains(err.Error(), "upgrade the older one"):
					t.Errorf("%s dials %s: %v", from.o.NodeID, to.o.NodeID, err)
				}
			}
		})
	}
}
