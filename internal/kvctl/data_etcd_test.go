//go:build heavy && etcd

package kvctl

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testport"
)

func TestImportFromARealEtcd(t *testing.T) {
	d, n := realDesk(t)
	clients, peers := "http://"+testport.Addr(t), "http://"+testport.Addr(t)
	d.start("ready to serve client requests", "etcd", "--data-dir", "etcd", "--max-txn-ops", "5000",
		"--listen-client-urls", clients, "--advertise-client-urls", clients,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers,
		"--initial-cluster", "default="+peers)
	etcdctl := func(input string, args ...string) string {
		return d.tool(input, append([]string{"etcdctl", "--endpoints", clients}, args...)...)
	}
	quote := func(b []byte) (s string) {
		for _, c := range b {
			s += fmt.Sprintf(`\x%02x`, c)
		}
		return `"` + s + `"`
	}
	var want digest
	var puts strings.Builder
	randomEntries(t, 3000, func(key, value []byte) {
		want.add(key, value, time.Time{})
		fmt.Fprintf(&puts, "put -- %s %s\n", quote(key), quote(value))
	})
	etcdctl("\n"+puts.String()+"\n\n", "txn")
	lease := strings.Fields(etcdctl("", "lease", "grant", "600"))[1]
	etcdctl("", "put", "leader", "n1", "--lease", lease)

	d.write("part", etcdctl("", "get", "--prefix", "", "-w", "json", "--limit", "10"))
	d.kvctl("import -from etcd part", 4, "Imported: 10", "without --limit")
	d.write("all", etcdctl("", "get", "--prefix", "", "-w", "json"))
	d.kvctl("import all", 1, "give -from etcd")
	d.kvctl("import -from etcd all", 4, "Imported: 2990", "has a lease", "leader")
	holds(t, n, want)
	d.kvctl("import -from etcd -lease-ttl 1h all", 0, "Imported: 1")
	it, err := n.Lookup(d.Context(), []byte("leader"))
	if d.must(err); it.ExpiresAt.IsZero() {
		t.Error("the key of a lease does not expire")
	}
}
