//go:build heavy

package kvctl

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/bbolt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvtest"
)

// randomEntries calls f with binary keys of 12 to 40 bytes, and values of up to 100.
func randomEntries(t testing.TB, count int, f func(key, value []byte)) {
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], testseed.For(t))
	t.Logf("seed %x", seed[:8])
	source := rand.NewChaCha8(seed)
	for r := rand.New(source); count > 0; count-- {
		key, value := make([]byte, 12+r.IntN(29)), make([]byte, r.IntN(101))
		_, _ = source.Read(key)
		_, _ = source.Read(value)
		f(key, value)
	}
}

// digest is a sum over keys, values and expiries that does not depend on their order.
type digest struct{ count, sum uint64 }

func (g *digest) add(key, value []byte, expires time.Time) {
	h := sha256.Sum256(fmt.Appendf(nil, "%d %s%d %s", len(key), key, expires.UnixMilli(), value))
	g.count, g.sum = g.count+1, g.sum+binary.LittleEndian.Uint64(h[:])
}

func holds(t testing.TB, n *kv.Node, want digest) {
	t.Helper()
	var got digest
	for it, err := range n.Scan(t.Context(), nil) {
		if err != nil {
			t.Fatal(err)
		}
		got.add(it.Key, it.Value, it.ExpiresAt)
	}
	if got != want {
		t.Fatalf("the store holds %+v, want %+v", got, want)
	}
}

// fill writes random entries into a store of one group. One in four expires.
func fill(t testing.TB, n *kv.Node, count int) (g digest) {
	var b kv.Batch
	randomEntries(t, count, func(key, value []byte) {
		var expires time.Time
		if key[0]%4 == 0 {
			expires = time.Now().Add(24 * time.Hour).Truncate(time.Millisecond)
		}
		g.add(key, value, expires)
		if b.Set(key, value, kv.ExpireAt(expires)); b.Len() == 4096 || int(g.count) == count {
			if _, err := n.Write(t.Context(), &b); err != nil {
				t.Fatal(err)
			}
			b.Reset()
		}
	})
	return g
}

func TestExportAndImportGiveAnEqualStore(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(t.TempDir())
	atDesk(t, twoGroups, 4, func(d *desk, c *kvtest.Cluster) {
		addrs := d.env["KVCTL_ADDR"]
		from := d.elsewhere()
		want := fill(d, from, testkit.BySize(10_000, 10_000, 300_000))
		large := bytes.Repeat([]byte{0}, testkit.BySize(2<<20, 2<<20, kv.MaxValueSize))
		d.must(from.Set(d.Context(), []byte("large"), large))
		want.add([]byte("large"), large, time.Time{})
		d.kvctl("export -out all", 0, fmt.Sprint("Exported: ", want.count))
		d.kvctl("export -out all", 1, "overwrites nothing")

		// The host that takes the import dies after the first batch, whose answer is lost.
		d.env["KVCTL_ADDR"] = addrs
		d.serve("n1", losingAnswers(deskAdmin(c.Node(0)), func() bool { c.Kill(0); return true }))
		d.kvctl("import all", 0, "trying again", fmt.Sprint("Already there: ", admin.MaxEntries))
		holds(d, c.Node(3), want)
	})
}

func TestAnExportIsOfOneMoment(t *testing.T) {
	testkit.Slow(t)
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		for i := range 5 * admin.MaxEntries {
			d.set(c.Node(0), fmt.Sprintf("k%05d", i))
		}
		want, out := d.results("export"), &strings.Builder{}
		change := writerFunc(func(b []byte) (int, error) {
			if out.Len() == 0 {
				_, err := c.Node(0).DeletePrefix(d.Context(), []byte("k20"))
				d.must(err)
				time.Sleep(time.Minute) // a slow reader is no stall
			}
			return out.Write(b)
		})
		status := runLine(d.Context(), d.console(nil, change, io.Discard), []string{"export"})
		if status != 0 || out.String() != want {
			t.Errorf("exit status %d with %d bytes, want %d", status, out.Len(), len(want))
		}
	})
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

func TestAnAnswerThatBreaksOffIsNoExport(t *testing.T) {
	t.Chdir(t.TempDir())
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		d.serve("n1", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(admin.Header, "1")
			fmt.Fprintln(w, `{"entries":[{"k":"YQ=="}]}`)
		}))
		d.kvctl("export -out f", 1, "not complete")
		d.glob("f*", 0)
	})
}

func TestAnImportNamesABadLineAndGoesOn(t *testing.T) {
	t.Chdir(t.TempDir())
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		const head = `{"key":"a","value":"1"}` + "\n\n" + `{"key":"a","value":"2"}` + "\n" +
			`{"key":"old","value":"","expires":"1999-01-01T00:00:00Z"}` + "\n" +
			`{"key":"","value":""}` + "\n"
		d.write("f", head+`{"key":"b","value":3}`)
		d.kvctl("import -dry-run f", 1, "line 6")
		d.prints("count", "0\n")
		d.kvctl("import f", 1, "Imported: 1", "Expired by now: 1", "holds something else",
			"is empty",
			`line 6: the field "value"`, "-skip 4")
		d.write("f", head+`{"key":"b","value":"3"}`)
		d.prints("import -skip 4 f", "Imported: 1\n")
		d.kvctl("import -skip 9 f", 1, "only 5 entries")
		d.kvctl("import -yes -overwrite -add-prefix p/ f", 0)
		d.prints("scan", "a\t1\nb\t3\np/\t\"\"\np/a\t2\np/b\t3\n")

		d.kvctl("import -", 4, "has no entries")
		silent, end := io.Pipe()
		defer end.Close()
		d.typing(silent, "import -timeout 1m -", 1, context.DeadlineExceeded.Error())
	})
}

// realDesk has an empty store, outside a bubble.
func realDesk(t *testing.T) (*desk, *kv.Node) {
	t.Chdir(t.TempDir())
	d := newDesk(t)
	d.servers["n1"] = nil
	return d, d.elsewhere()
}

func TestImportFromBadger(t *testing.T) {
	testkit.Slow(t)
	d, n := realDesk(t)
	o := badger.DefaultOptions("db").WithLogger(nil).WithValueThreshold(64).
		WithMemTableSize(4 << 20).WithValueLogFileSize(4 << 20)
	db, err := badger.Open(o)
	d.must(err)
	var want digest
	d.must(db.Update(func(txn *badger.Txn) error { return txn.Set([]byte("gone"), nil) }))
	d.must(db.Update(func(txn *badger.Txn) error {
		randomEntries(t, 2000, func(key, value []byte) {
			e, expires := badger.NewEntry(key, value), time.Time{}
			if key[0]%4 == 0 {
				expires = time.Unix(int64(e.WithTTL(time.Hour).WithMeta(1).ExpiresAt), 0)
			}
			want.add(key, value, expires)
			d.must(txn.SetEntry(e))
		})
		return txn.Delete([]byte("gone"))
	}))
	d.kvctl("import -from badger db", 1, "Another process")
	d.must(os.CopyFS("crashed", os.DirFS("db")))
	d.must(db.Close())
	for _, dir := range []string{"db", "crashed"} {
		d.unchanged(dir, func() {
			d.kvctl("import -from badger "+dir, 4, "Imported: 2000", "UserMeta")
		})
		holds(t, n, want)
		n = d.elsewhere()
	}
	for _, log := range d.glob("db/*.vlog", 1) {
		d.must(os.Truncate(log, 1000))
	}
	d.kvctl("import -from badger db", 1, "value log")
	d.kvctl("import -from badger .", 1, "no directory of Badger")

	own, err := kv.Open(d.Context(), kv.Options{Dir: "own"})
	d.must(err)
	d.must(own.Close())
	d.kvctl("import -from badger "+d.glob(filepath.Join("own", "store-*"), 1)[0], 1, "export -dir")
}

func TestImportFromBolt(t *testing.T) {
	testkit.Slow(t)
	d, n := realDesk(t)
	db, err := bbolt.Open("app.db", 0o600, &bbolt.Options{NoSync: true, NoFreelistSync: true})
	d.must(err)
	var want digest
	d.must(db.Update(func(tx *bbolt.Tx) error {
		outer, err := tx.CreateBucket([]byte("users"))
		d.must(err)
		inner, err := outer.CreateBucket([]byte("old"))
		d.must(err)
		for prefix, b := range map[string]*bbolt.Bucket{"users:": outer, "users:old:": inner} {
			randomEntries(t, 1000, func(key, value []byte) {
				want.add(append([]byte(prefix), key...), value, time.Time{})
				d.must(b.Put(key, value))
			})
		}
		return inner.SetSequence(7)
	}))
	d.kvctl("import -from bbolt app.db", 1, "in use")
	d.must(db.Close())
	d.unchanged(".", func() {
		d.kvctl("import -from bbolt -separator : app.db", 4, "Imported: 2000", "NextSequence")
	})
	holds(t, n, want)
	whole, err := os.ReadFile("app.db")
	d.must(err)
	d.write("cut.db", string(whole[:3*os.Getpagesize()]))
	d.kvctl("import -from bbolt cut.db", 1, "no whole file")
	clear(whole[2*os.Getpagesize():])
	d.write("zeros.db", string(whole))
	d.kvctl("import -from bbolt zeros.db", 1, "damaged")
}
