package consensus

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
)

// FuzzSeats: whatever is read as a message about seats means the same after it is written again.
func FuzzSeats(f *testing.F) {
	for _, g := range goldenSeats(cluster.ID{1}, cluster.ID{2}) {
		f.Add(g.b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := decodeClaim(b); err == nil {
			if again, err := decodeClaim(m.encode()); err != nil || again != m {
				t.Errorf("%+v became %+v, %v", m, again, err)
			}
		}
		if s, err := decodeSeating(b); err == nil {
			if again, err := decodeSeating(s.encode()); err != nil || again != s {
				t.Errorf("%+v became %+v, %v", s, again, err)
			}
		}
		if g, disk, err := readSeatHello(b); err == nil {
			if g2, disk2, err := readSeatHello(seatHello(g, disk)); err != nil || g2 != g ||
				disk2 != disk {
				t.Errorf("%x became %v, %v, %v", b, g2, disk2, err)
			}
		}
		peerAt(raft.ServerAddress(b))
		if id, disk := splitSeat(seatOf(string(b), cluster.ID{3})); id != string(b) ||
			disk != (cluster.ID{3}) {
			t.Errorf("the seat of %q is read as that of %q, %v", b, id, disk)
		}
	})
}
