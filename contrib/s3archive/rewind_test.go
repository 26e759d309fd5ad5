//go:build s3

package s3archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvage"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

type row struct {
	Tenant string
	ID     int
	Amount int64
}

// ledger is a table with an index, a unique index and a sum.
type ledger struct {
	*kvtable.Table[row]
	byAmount *kvtable.Index[row]
	total    *kvtable.Sum[row]
}

func newLedger(name string, partitioned bool) ledger {
	t := kvtable.New(name, func(r row) kvtable.Key { return kvtable.K(r.Tenant, r.ID) },
		kvtable.Options[row]{Partitioned: partitioned})
	t.Unique("code", func(r row) kvtable.Key { return kvtable.K(fmt.Sprint(r.ID, "@", r.Tenant)) })
	return ledger{t,
		t.Index("amount", func(r row) kvtable.Key { return kvtable.K(r.Tenant, r.Amount) }),
		t.Sum("total", func(r row) (kvtable.Key, int64) { return kvtable.K(r.Tenant), r.Amount })}
}

// has checks a tenant's records in the index and in the sum. Each has the amount 2.
func (l ledger) has(t *testing.T, n *kv.Node, tenant string, want int) {
	t.Helper()
	r := n.Reader(within(t))
	count, err := l.byAmount.Count(r, kvtable.Query{Prefix: kvtable.K(tenant)})
	must(t, err)
	total, err := l.total.Get(r, kvtable.K(tenant))
	if must(t, err); count != want || total.Count != int64(want) || total.Sum != 2*int64(want) {
		t.Errorf("%s%s: got %d records and %+v, want %d", l.Prefix(), tenant, count, total, want)
	}
}

// traffic adds records of a tenant until it is stopped, and returns their number. It repeats a
// write that has failed.
func (l ledger) traffic(t *testing.T, n *kv.Node, tenant string) (stop func() int) {
	ctx, end := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	count := 0
	write := func() {
		if n.Transact(t.Context(), func(tx *kv.Tx) error {
			return l.Put(tx, row{tenant, count, 2})
		}) == nil {
			count++
		}
	}
	writing.Go(func() { every(ctx, 20*time.Millisecond, write) })
	t.Cleanup(func() { end(); writing.Wait() })
	return func() int {
		end()
		writing.Wait()
		last := count // its outcome may be unknown
		poll(within(t), t, func() bool { write(); return count > last })
		return count
	}
}

// rewind deletes a tenant and a table on three hosts under traffic, and gets each back with one
// command, from an encrypted archive.
func (s *server) rewind(t *testing.T) {
	tool, st, dir := buildTool(t, "kvctl"), s.open(t, nil), t.TempDir()
	keys, err := kvage.Generate()
	must(t, err)
	cipher, err := kvage.New(kvage.Keys{Public: keys.Public})
	must(t, err)
	dirKey := bytes.Repeat([]byte{7}, 32)
	must(t, os.WriteFile(filepath.Join(dir, "key"), []byte(keys.Private), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "dir.key"), dirKey, 0o600))

	c := kvtest.NewHosts(t, 3,
		kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.Spread = true }))
	ctx, n := within(t), c.Node(0)
	users, orders := newLedger("users", true), newLedger("orders", false)
	var addrs []string
	for i := range c.Len() {
		n := c.Node(i)
		must(t, errors.Join(users.Prepare(ctx, n), orders.Prepare(ctx, n)))
		n.Go(func(ctx context.Context) {
			_ = kvarchive.Run(ctx, n, st, kvarchive.Options{Every: time.Second / 4, Cipher: cipher})
		})
		admin := httptest.NewServer(
			c.Host(i).Admin(kvhttp.AdminOptions{Token: "a-token-for-this-test"}))
		defer admin.Close()
		addrs = append(addrs, admin.URL)
	}
	kvctl := func(line string, says ...string) {
		t.Helper()
		cmd := exec.CommandContext(ctx, tool, strings.Fields(line)...)
		cmd.Dir, cmd.Env = dir, []string{"AWS_ENDPOINT_URL=http://" + s.addr,
			"AWS_ACCESS_KEY_ID=" + accessKey, "AWS_SECRET_ACCESS_KEY=" + secretKey,
			"KVCTL_ADDR=" + strings.Join(addrs, ","), "KVCTL_TOKEN=a-token-for-this-test"}
		out, err := cmd.CombinedOutput()
		t.Logf("$ kvctl %s\n%s", line, out)
		must(t, err)
		for _, words := range says {
			if !strings.Contains(strings.Join(strings.Fields(string(out)), " "), words) {
				t.Fatalf("want %q", words)
			}
		}
	}
	const each = 300
	for _, l := range []ledger{users, orders} {
		must(t, n.Transact(ctx, func(tx *kv.Tx) (err error) {
			for id := range each {
				err = errors.Join(err, l.Put(tx, row{"acme", id, 2}))
			}
			return err
		}))
	}
	poll(ctx, t, func() bool { return len(n.View().Groups) > 1 })
	stopUsers, stopOrders := users.traffic(t, c.Node(1), "red"), orders.traffic(t, c.Node(2), "red")
	archive := "s3://" + bucket + "/" + st.Prefix
	// nextCut returns the arguments for a cut that has all writes so far.
	nextCut := func() string {
		var m kvarchive.Moment
		now := time.Now()
		poll(ctx, t, func() bool {
			m, _ = kvarchive.Find(ctx, st, time.Now(), "")
			content, err := kvarchive.Describe(ctx, st, m)
			return err == nil && content.Began.After(now)
		})
		return " -decrypt key -at " + m.Time.Format(time.RFC3339Nano) + " " + archive
	}

	// The table is deleted key by key under a writer, which leaves records and counters behind.
	// This comes first: some time after a check, each host restores a schema that is missing.
	red := stopOrders()
	cut := nextCut()
	stopOrders = orders.traffic(t, c.Node(2), "blue")
	kvctl("delete -yes -prefix kvtable/orders/")
	kvctl("rewind -yes -table orders"+cut, "lacks its indexes", "has checked table orders")
	stopOrders()
	orders.has(t, n, "acme", each)
	orders.has(t, n, "red", red)

	stopOrders = orders.traffic(t, c.Node(2), "green")
	cut = nextCut()
	for _, l := range []ledger{users, orders} {
		_, err := l.DeleteAll(ctx, n, kvtable.Query{Prefix: kvtable.K("acme")})
		must(t, err)
	}
	kvctl("rewind -yes -tenant acme -table orders -table users"+cut,
		"table orders 300 0 0 0 table users 300 0 0 0", "has checked table orders",
		"has checked table users")
	users.has(t, n, "acme", each)
	orders.has(t, n, "acme", each)
	orders.has(t, n, "green", stopOrders())
	users.has(t, n, "red", stopUsers())
	for _, l := range []ledger{users, orders} {
		report, err := l.Check(ctx, n)
		if must(t, err); report != (kvtable.Report{Records: report.Records}) {
			t.Errorf("%s: got %+v, want nothing to repair", l.Prefix(), report)
		}
	}

	kvctl("moments "+archive, "cuts:")
	kvctl("verify"+cut, "intact")
	o := kvhost.Options{Cluster: "copy", ID: "a", Dir: filepath.Join(dir, "data"),
		Peers: []string{"a=" + testport.Addr(t)}}
	kvctl("restore -cluster copy -id a -dir data -encryption-key-file dir.key -peers "+
		o.Peers[0]+cut, "has the data")
	wantEncrypted(t, o)
}
