package main

import (
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/testing/compat"
	"github.com/hessonite/kv/kvtest"
)

// A backup set of an earlier release has a full and an incremental file for each group. This
// release verifies it, and restores every entry.
func TestCompatBackupSet(t *testing.T) {
	for _, release := range compat.Releases() {
		t.Run(string(release), func(t *testing.T) {
			t.Chdir(t.TempDir())
			release.Unpack(t, "backup", "set")
			was := release.State(t, "closed")
			was.Restored()
			atDesk(t, kvtest.NewCluster, len(was.Groups), func(d *desk, c *kvtest.Cluster) {
				d.kvctl("verify set", 0, "1 incremental", "intact and complete")
				var nodes []string
				for i := range c.Len() {
					nodes = append(nodes, kvtest.ID(i))
				}
				d.kvctl("restore -to "+strings.Join(nodes, ",")+" set -yes", 0)
				was.CheckScan(d.Context(), d.T, c.Node(0))
			})
		})
	}
}
