//go:build heavy

package scenario

import (
	"errors"
	"strings"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

// A new node is refused if people cannot tell its ID from another one. A node whose ID an earlier
// release accepted can go on.
func TestIDsOfNewNodes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		for _, o := range []kv.Options{{ID: "n1 "}, {ID: "n1\n", Dir: t.TempDir()}} {
			if _, err := kv.Open(t.Context(), o); !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), `write "n1"`) {
				t.Errorf("open %q: %v, want ErrInvalid that proposes n1", o.ID, err)
			}
		}
		old := cluster.NodeInfo{ID: "old ", Addr: "mem://old", Incarnation: 1, Store: cluster.NewStoreID()}
		coordinator := cluster.NewMemory(cluster.WithView(cluster.View{Version: 1, Nodes: map[cluster.NodeID]cluster.NodeInfo{old.ID: old}}))
		defer coordinator.Close()
		time.Sleep(time.Minute) // the old process is gone
		network := transport.NewNetwork()
		for id, ok := range map[string]bool{"old ": true, "old": false, "Old ": false, "\tnew": false, "new": true} {
			n, err := kv.Open(within(t, time.Minute), kv.Options{ID: id, Transport: network.Node(cluster.NodeID(id)), Coordinator: coordinator})
			if (err == nil) != ok {
				t.Errorf("open %q: %v; it should succeed: %v", id, err, ok)
			}
			if err == nil {
				must(t, n.Close())
			}
		}
	})
}
