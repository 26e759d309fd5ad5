//go:build heavy

package kvctl

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/testing/compat"
	"github.com/hessonite/kv/kvarchive"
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
				d.kvctl("restore -to "+allNodes(c)+" set -yes", 0)
				was.CheckScan(d.Context(), d.T, c.Node(0))
			})
		})
	}
}

// Each cut in the archive of an earlier release is intact, and the last one restores every entry.
func TestCompatArchive(t *testing.T) {
	for _, release := range compat.Releases() {
		was := release.State(t, "closed")
		if was.Cuts == 0 {
			continue // the release had no archives
		}
		t.Run(string(release), func(t *testing.T) {
			t.Chdir(t.TempDir())
			release.Unpack(t, "archive", "archive")
			was.Restored()
			was.Archived()
			atDesk(t, kvtest.NewCluster, len(was.Groups), func(d *desk, c *kvtest.Cluster) {
				d.kvctl("moments archive", 0, fmt.Sprint("cuts: ", was.Cuts))
				store := kvarchive.Dir("archive")
				moments, err := kvarchive.Moments(d.Context(), store)
				d.must(err)
				for i, m := range moments {
					d.must(kvarchive.Fetch(d.Context(), store, m, fmt.Sprint("cut", i)))
					d.kvctl(fmt.Sprint("verify cut", i), 0, "intact and complete")
				}
				d.kvctl("restore -to "+allNodes(c)+" -at latest archive -yes", 0)
				was.CheckScan(d.Context(), d.T, c.Node(0))
			})
		})
	}
}

// The encrypted backup set and archive of an earlier release restore every entry.
func TestCompatEncryptedBackups(t *testing.T) {
	for _, release := range compat.Releases() {
		was := release.State(t, "closed")
		if was.AgeKey == "" {
			continue // the release could not encrypt
		}
		was.Restored()
		was.Archived()
		for _, source := range []string{"set", "-at latest archive"} {
			t.Run(string(release)+"/"+source, func(t *testing.T) {
				t.Chdir(t.TempDir())
				release.Unpack(t, "sealed", ".")
				atDesk(t, kvtest.NewCluster, len(was.Groups), func(d *desk, c *kvtest.Cluster) {
					d.must(os.WriteFile("key", []byte(was.AgeKey), 0o600))
					d.kvctl("restore -decrypt key -to "+allNodes(c)+" "+source+" -yes", 0)
					was.CheckScan(d.Context(), d.T, c.Node(0))
				})
			})
		}
	}
}

// The export of an earlier release brings back every entry, and a table that works.
func TestCompatExport(t *testing.T) {
	for _, release := range compat.Releases() {
		was := release.State(t, "closed")
		if !was.Export {
			continue // the release had no exports
		}
		t.Run(string(release), func(t *testing.T) {
			t.Chdir(t.TempDir())
			release.Unpack(t, "export", ".")
			was.Imported()
			was.Archived()
			atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
				d.kvctl("import -raw all.jsonl -yes", 0)
				d.prints("delete -yes kvtable/users/m/", "1\n") // the request for a check
				if len(was.Orders) > 0 {
					d.prints("delete -yes kvtable/orders/m/", "1\n")
				}
				if len(was.Articles) > 0 {
					d.prints("delete -yes kvtable/articles/m/", "1\n")
				}
				if len(was.Tickets) > 0 {
					d.prints("delete -yes kvtable/tickets/m/", "1\n")
				}
				if was.Memos > 0 {
					d.prints("delete -yes kvtable/memos/m/", "1\n")
				}
				was.CheckScan(d.Context(), d.T, c.Node(0))
				was.CheckTables(d.Context(), d.T, c.Node(0))
			})
		})
	}
}

func allNodes(c *kvtest.Cluster) string {
	var nodes []string
	for i := range c.Len() {
		nodes = append(nodes, kvtest.ID(i))
	}
	return strings.Join(nodes, ",")
}
