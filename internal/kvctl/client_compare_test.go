//go:build heavy

package kvctl

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
)

func hostAdmin(c *kvtest.Hosts, i int) http.Handler {
	return c.Host(i).Admin(kvhttp.AdminOptions{Token: deskToken})
}

func TestAddressesOfTwoClusters(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(t.TempDir())
	kvtest.Bubble(t, func(t *testing.T) {
		d, empty, c := newDesk(t), kvtest.NewHosts(t, 1), kvtest.NewHosts(t, 2)
		d.serve("empty", hostAdmin(empty, 0))
		d.serve("a", hostAdmin(c, 0))
		d.serve("b", hostAdmin(c, 1))
		const together = "is at http://a/admin, http://b/admin."
		d.kvctl("status", 1, "ACT NOW: The addresses belong to 2 clusters", together,
			"is at http://empty/admin.")
		var r kvhttp.ClusterReport
		d.must(json.Unmarshal([]byte(d.kvctl("status -json", 1)), &r))
		if r.Problems[0].Kind != "two_clusters" || r.Verdict != kvhttp.VerdictAct || r.Healthy {
			t.Errorf("got %+v", r)
		}
		d.kvctl("status -wait serving -timeout 3s", 1, "gave up")
		d.kvctl("backup out", 1, "no backup was made", "give -addr", together)
		d.kvctl("backup out -addr http://a,http://b", 0, "complete")
		for _, line := range []string{"pause", "level max", "restore -to n1 out"} {
			d.kvctl(line+" -yes", 1, "nothing was changed", "give -addr", together)
		}
		for _, line := range []string{"level", "voters", "plan"} {
			d.kvctl(line, 0, "different clusters")
		}
	})
}

func TestAddressesThatDoNotTellTheirCluster(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		d, c := newDesk(t), kvtest.NewHosts(t, 1)
		d.serve("hangs", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			<-t.Context().Done()
		}))
		d.serve("new", hostAdmin(c, 0))
		d.serve("node", deskAdmin(c.Node(0)))
		d.env["KVCTL_ADDR"] += ",http://dead"
		for _, line := range []string{"status -wait serving", "pause -dry-run"} {
			began := time.Now()
			if d.kvctl(line, 0); time.Since(began) > 1200*time.Millisecond {
				t.Errorf("%s took %v", line, time.Since(began))
			}
		}
		other := http.NewServeMux()
		other.Handle("/", hostAdmin(c, 0))
		other.HandleFunc("/admin/v1/identity", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(admin.Header, "1")
			_ = json.NewEncoder(w).Encode(admin.Identity{Cluster: "billing"})
		})
		d.serve("other", other)
		d.kvctl("status", 1, `Cluster "billing" is at http://other/admin.`,
			"is at http://new/admin, http://node/admin.")
	})
}
