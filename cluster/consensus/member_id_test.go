//go:build heavy

package consensus

import (
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftnet"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
)

// FuzzSeats: whatever is read as a message about server IDs means the same after it is written
// again.
func FuzzSeats(f *testing.F) {
	for _, g := range goldenServerIDs(cluster.ID{1}, cluster.ID{2}) {
		f.Add(g.b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := decodeClaim(b); err == nil {
			if again, err := decodeClaim(m.encode()); err != nil || again != m {
				t.Errorf("%+v became %+v, %v", m, again, err)
			}
		}
		if s, err := decodeAssignment(b); err == nil {
			if again, err := decodeAssignment(s.encode()); err != nil || again != s {
				t.Errorf("%+v became %+v, %v", s, again, err)
			}
		}
		if g, disk, err := raftnet.DecodeHello(b); err == nil {
			if g2, disk2, err := raftnet.DecodeHello(raftnet.EncodeHello(g, disk)); err != nil ||
				g2 != g ||
				disk2 != disk {
				t.Errorf("%x became %v, %v, %v", b, g2, disk2, err)
			}
		}
		serverid.Address(b).Peer()
		if id, disk := serverid.WithDisk(string(b), cluster.ID{3}).Split(); id != string(b) ||
			disk != (cluster.ID{3}) {
			t.Errorf("the server ID of %q is read as that of %q, %v", b, id, disk)
		}
	})
}
