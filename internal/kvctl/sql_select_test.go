//go:build heavy

package kvctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

type wallet struct {
	Tenant string    `json:"tenant"`
	Owner  string    `json:"owner"`
	Cents  int64     `json:"cents"`
	Frozen bool      `json:"frozen,omitempty"`
	Since  time.Time `json:"since,omitzero"`
	Tags   []string  `json:"tags,omitempty"`
	Key    []byte    `json:"key,omitempty"`
}

// wallets prepares a table with some records.
func (d *desk) wallets(
	n *kv.Node, name string, o kvtable.Options[wallet], records ...wallet,
) *kvtable.Table[wallet] {
	table := kvtable.New(name, func(w wallet) kvtable.Key { return kvtable.K(w.Tenant, w.Owner) }, o)
	table.Index("frozen", func(w wallet) kvtable.Key { return kvtable.K(w.Tenant, w.Frozen) })
	d.must(table.Prepare(d.Context(), n))
	for _, w := range records {
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error { return table.Put(tx, w) }))
	}
	return table
}

// selects runs kvctl sql, with the statement on the input, and checks its exit status and its
// output. It returns the messages.
func (d *desk) selects(flags, statement string, status int, want string) string {
	d.Helper()
	var out, errs strings.Builder
	args := strings.Fields("sql - " + flags)
	got := runLine(d.Context(), d.console(strings.NewReader(statement), &out, &errs), args)
	if got != status || out.String() != want {
		d.Errorf("%s %s: exit status %d, want %d\n%s%swant:\n%s", flags, statement, got, status, &out,
			&errs, want)
	}
	return errs.String()
}

// refusesSQL checks that kvctl sql prints nothing but a message with some words.
func (d *desk) refusesSQL(flags, statement string, status int, words string) {
	d.Helper()
	if message := d.selects(flags, statement, status, ""); !strings.Contains(message, words) {
		d.Errorf("%s %s: %q is missing in %s", flags, statement, words, message)
	}
}

func TestSelectPrintsEachFormat(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(t.TempDir())
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		since := time.Date(2027, 2, 1, 0, 0, 0, 0, time.FixedZone("", 3600))
		d.wallets(c.Node(0), "wallets", kvtable.Options[wallet]{},
			wallet{"red", "=ann\x1b", 1 << 60, true, since, []string{"a"}, []byte{255}},
			wallet{Tenant: "red", Owner: "007"})
		const all = "SELECT owner, cents, frozen, since, tags, key FROM wallets"
		d.selects("", all, 0, `owner     cents                frozen  since                tags   key
007       0                    false   0001-01-01 00:00:00  NULL   NULL
=ann\x1b  1152921504606846976  true    2027-01-31 23:00:00  ["a"]  x'ff'
`)
		d.selects("-json", all+" WHERE frozen", 0, `{"owner":"=ann\u001b","cents":1152921504606846976,`+
			`"frozen":true,"since":"2027-01-31T23:00:00Z","tags":["a"],"key":"/w=="}`+"\n")
		d.selects("-csv -exact", all+" WHERE frozen", 0, `"owner","cents","frozen","since","tags","key"`+
			"\n\"=ann\x1b\","+`1152921504606846976,true,"2027-01-31T23:00:00Z","[""a""]","/w=="`+"\n")
		const forSheets = "\ufeffowner,owner:2\n'007,'=1+1\n"
		d.selects("-csv", "SELECT owner, '=1+1' AS owner FROM wallets WHERE NOT frozen", 0, forSheets)
		d.selects("-csv", "SELECT owner FROM wallets WHERE false", 0, "\ufeffowner\n")

		d.must(os.WriteFile("list.csv", []byte(forSheets), 0o600))
		d.selects("-attach list=list.csv", "SELECT cents FROM wallets JOIN list USING (owner)", 0,
			"cents\n0\n")
		message := d.selects("", "SELECT owner FROM wallets WHERE since < iif(frozen, 'x', '2030-01-01')",
			1, "owner\n007\n")
		if !strings.Contains(message, `not complete: "x" is no time`) {
			t.Errorf("the failure after a row says %s", message)
		}
		d.refusesSQL("", "SELECT length(randomblob(300e6))", 1, "256 MB")
		for flags, words := range map[string]string{
			"-csv -json": "not both", "-exact": "needs -csv", "-at latest": "needs -past",
			"-past a -backup b": "not both", "-table wallets": "needs -tenant", "-attach x": "NAME=FILE",
			"-attach a=x -attach A=y": "taken", "-attach Past=x": "taken",
		} {
			d.refusesSQL(flags, all, 2, words)
		}
	})
}

func TestSelectOfATenant(t *testing.T) {
	testkit.Slow(t)
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		records := []wallet{{Tenant: "red"}, {Tenant: "redder"}, {Tenant: "42"}}
		d.wallets(c.Node(0), "parted", kvtable.Options[wallet]{Partitioned: true}, records...)
		d.wallets(c.Node(0), "plain", kvtable.Options[wallet]{}, records[:1]...)
		const both = "SELECT tenant FROM parted UNION ALL SELECT tenant FROM plain"
		d.selects("-tenant red", "SELECT tenant FROM parted", 0, "tenant\nred\n")
		d.refusesSQL("-tenant redder", both, 2, "add -table plain")
		d.selects("-tenant red -table plain", both, 0, "tenant\nred\nred\n")
		d.refusesSQL("-tenant 42", "SELECT tenant FROM parted", 2, "add -table parted")
		d.selects("-tenant 42 -table parted", "SELECT tenant FROM parted", 0, "tenant\n42\n")
	})
}

func TestSelectOverThePresentAndThePast(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(t.TempDir())
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		n := c.Node(0)
		table := d.wallets(n, "wallets", kvtable.Options[wallet]{}, wallet{Owner: "ann", Cents: 1})
		ctx, stop := context.WithCancel(d.Context())
		var archiving sync.WaitGroup
		archiving.Go(func() { _ = kvarchive.Run(ctx, n, kvarchive.Dir("archive"), kvarchive.Options{}) })
		d.kvctl("backup monday", 0)
		synctest.Sleep(time.Minute)
		at := " -at " + time.Now().UTC().Format(time.RFC3339)
		synctest.Sleep(time.Second)
		d.must(n.Transact(ctx, func(tx *kv.Tx) error {
			return table.Put(tx, wallet{Owner: "ann", Cents: 2})
		}))
		synctest.Sleep(time.Minute)
		stop()
		archiving.Wait()

		const cents = "SELECT cents FROM wallets"
		const both = "SELECT was.cents, w.cents FROM past.wallets was JOIN wallets w USING (_id)"
		d.selects("-backup archive"+at, cents, 0, "cents\n1\n")
		d.selects("-backup archive -at latest", cents, 0, "cents\n2\n")
		d.selects("-addr http://n1 -past archive"+at, both, 0, "cents  cents\n1      2\n")
		d.selects("-past monday", both, 0, "cents  cents\n1      2\n")
		d.refusesSQL("-past archive", both, 2, "-at")
		d.refusesSQL("-backup monday", "DELETE FROM wallets", 1, "can only be read")
		if said := d.selects("-backup monday", cents, 0, "cents\n1\n"); strings.Count(said, "\n") > 2 {
			t.Errorf("the backup is described twice:\n%s", said)
		}
	})
}

func TestSelectWarnsOfRecordsThatNeedUpgrade(t *testing.T) {
	testkit.Slow(t)
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		d.wallets(c.Node(0), "wallets", kvtable.Options[wallet]{}, wallet{Cents: 3})
		d.wallets(c.Node(0), "wallets", kvtable.Options[wallet]{Version: 1,
			Upgrade: func(int, []byte) (wallet, error) { return wallet{Cents: 300}, nil }})
		said := d.selects("", "SELECT cents, _version FROM wallets", 4, "cents  _version\n3      0\n")
		if !strings.Contains(said, "without Upgrade") {
			t.Errorf("the warning is %q", said)
		}
	})
}

// slowAnswers takes three seconds for each write of an answer.
type slowAnswers struct {
	http.ResponseWriter
	t *testing.T
}

func (w slowAnswers) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w slowAnswers) Write(b []byte) (int, error) {
	if strings.Contains(string(b), `"i":{`) {
		w.t.Error("the host sends the names of the indexes with each record")
	}
	<-time.After(3 * time.Second)
	return w.ResponseWriter.Write(b)
}

// Money moves between two tables on two groups while the answer is on its way.
func TestLongSelectShowsProgressAndReadsOneSnapshot(t *testing.T) {
	testkit.Slow(t)
	open := func(t testing.TB, _ int, _ ...kvtest.Option) *kvtest.Cluster {
		return kvtest.NewGroup(t, 1, kvtest.Split(2))
	}
	atDesk(t, open, 2, func(d *desk, c *kvtest.Cluster) {
		n := c.Node(0)
		var records []wallet
		for i := range 12 {
			records = append(records, wallet{Owner: fmt.Sprint(i), Key: make([]byte, 200<<10)})
		}
		from := d.wallets(n, "a", kvtable.Options[wallet]{}, records...)
		to := d.wallets(n, "b", kvtable.Options[wallet]{}, records[0])
		handler := deskAdmin(n)
		d.serve("slow", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/read") {
				w = slowAnswers{w, d.T}
			}
			handler.ServeHTTP(w, r)
		}))
		ctx, stop := context.WithCancel(d.Context())
		var moving sync.WaitGroup
		var moved int64
		moving.Go(func() {
			for n.Transact(ctx, func(tx *kv.Tx) error {
				return errors.Join(from.Put(tx, wallet{Owner: "0", Cents: -moved}),
					to.Put(tx, wallet{Owner: "0", Cents: moved}))
			}) == nil {
				moved++
				<-time.After(time.Second)
			}
		})
		const sums = "SELECT (SELECT sum(cents) FROM a) + sum(cents) AS total, " +
			"sum(cents) > 0 AS moved FROM b"
		said := d.selects("-addr http://slow", sums, 0, "total  moved\n0      1\n")
		stop()
		moving.Wait()
		if !strings.Contains(said, "Records of a so far") || !strings.Contains(said, "_id1") {
			t.Errorf("the progress is %q", said)
		}
	})
}
