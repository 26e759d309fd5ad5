package replog

import (
	"testing"

	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
)

// The data of a store may be older than the first term of its history. That term is of epoch 1
// after a restore. It is of a later one if the history was lost, or has dropped old terms.
func TestVersionsFromBeforeTheOldestReign(t *testing.T) {
	for _, epoch := range []cluster.Epoch{1, 7} {
		h := cluster.History{Group: cluster.NewGroupID(),
			Reigns: []cluster.Reign{{Epoch: epoch, ID: cluster.NewReignID(), First: 20, Gap: 9}}}
		for from, v := range map[string]cluster.Version{
			"a read":     h.VersionAt(5),
			"an event":   VersionAt(h, 5),
			"a position": VersionAt(h, 10),
			"a backup":   checkpoint.Summary{History: h, LSN: 10}.Version(),
		} {
			if !IsPartOf(h, v) {
				t.Errorf("epoch %d: %v from %s is refused", epoch, v, from)
			}
		}
		for why, v := range map[string]cluster.Version{
			"in the gap":       cluster.NewVersion(h.Group, 0, 11),
			"of the reign":     cluster.NewVersion(h.Group, 0, 20),
			"of another group": cluster.NewVersion(cluster.NewGroupID(), 0, 5),
		} {
			if IsPartOf(h, v) {
				t.Errorf("epoch %d: %v is accepted, but its LSN is %s", epoch, v, why)
			}
		}
	}
}
