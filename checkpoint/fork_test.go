package checkpoint

import (
	"testing"

	"github.com/hessonite/kv/cluster"
)

// The longest history fits into a header, and a backup's version names the group that wrote it.
func TestForkedHistory(t *testing.T) {
	var h cluster.History
	for i := range cluster.LSN(cluster.MaxReigns) {
		h.Reigns = append(h.Reigns, cluster.Reign{
			Epoch: cluster.Epoch(i<<53 + 1), ID: cluster.NewReignID(), First: i<<53 + 1, Gap: i,
			Group: cluster.NewGroupID(),
		})
	}
	h.Group = cluster.NewGroupID()
	b, err := (&Header{History: h}).encode()
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decodeHeader(b); err != nil || !got.History.Equal(h) {
		t.Fatalf("a header of %d bytes has %d reigns (%v)", len(b), len(got.History.Reigns), err)
	}
	for lsn, r := range map[cluster.LSN]cluster.Reign{0: h.Reigns[0], 1<<53 + 1: h.Reigns[1]} {
		want := cluster.NewVersion(r.Group, r.Epoch, lsn)
		if got := (Summary{History: h, LSN: lsn}).Version(); got != want {
			t.Errorf("version %v, want %v", got, want)
		}
	}
}
