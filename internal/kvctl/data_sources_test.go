//go:build heavy

package kvctl

import (
	"encoding/base64"
	"encoding/hex"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/bbolt"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

func TestHalfAnExportIsNoticed(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		d.set(c.Node(0), "a")
		d.set(c.Node(0), "b")
		whole := d.results("export")
		imports := func(file string, status int, says string) {
			t.Helper()
			out := d.typing(strings.NewReader(file), "import -dry-run -", status, says)
			if strings.Contains(out, "-skip") {
				t.Errorf("got the advice to go on with another export: %s", out)
			}
		}
		lines := slices.Collect(strings.Lines(whole))
		for _, end := range []int{len(lines[0]), len(lines[0]) + 5, len(whole) - len(lines[3]),
			len(whole) - 2} {
			imports(whole[:end], 1, "not complete")
		}
		imports(lines[0]+lines[1]+whole, 1, "not complete")
		imports(lines[0]+lines[1]+lines[3], 4, "the file lacks: 1")
		imports(strings.Replace(whole, ":2}", ":3.0}", 1), 4, "the file lacks: 1")
		imports(whole+whole, 0, "import: 4")
		imports(strings.Join(slices.Sorted(slices.Values(lines)), ""), 0, "import: 2")
		imports(lines[1], 0, "import: 1")
		imports(lines[2]+lines[3], 0, "import: 1")
		d.typing(strings.NewReader(lines[0]+lines[1]), "import -", 1, "not complete")
	})
}

func TestFilesOfOtherStoresAreNamed(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(t.TempDir())
	d := newDesk(t)
	d.write("dump.rdb", "REDIS0010\xfa\x09redis-ver\x067.0.15")
	db, err := bbolt.Open("snapshot.db", 0o600, &bbolt.Options{NoSync: true})
	d.must(err)
	d.must(db.Update(func(tx *bbolt.Tx) error {
		for _, name := range []string{"key", "meta", "lease", "members", "members_removed"} {
			_, err := tx.CreateBucket([]byte(name))
			d.must(err)
		}
		return nil
	}))
	d.must(db.Close())
	snapshot, err := os.ReadFile("snapshot.db")
	d.must(err)
	d.write("snapshot.db", string(snapshot)+strings.Repeat("#", 32)) // etcd appends a hash
	for _, from := range []string{"jsonl", "etcd", "redis", "badger", "bbolt"} {
		d.kvctl("import -dry-run -from "+from+" ./dump.rdb", 1, "a dump of Redis", "--dbfilename")
		d.kvctl("import -dry-run -from "+from+" ./snapshot.db", 1, "a snapshot of etcd", "restore")
	}
}

func (d *desk) badger(dir string, key []byte) *badger.DB {
	db, err := badger.Open(badger.DefaultOptions(dir).WithLogger(nil).WithEncryptionKey(key).
		WithIndexCacheSize(1 << 20).WithBlockCacheSize(1 << 20).WithMemTableSize(8 << 20).
		WithValueLogFileSize(4 << 20))
	d.must(err)
	return db
}

func TestShortKeysOfBadger(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(t.TempDir())
	d := newDesk(t)
	for _, key := range []string{"sixteen bytes ok", "twenty-four bytes are ok"} {
		dir := key[:3]
		db := d.badger(dir, []byte(key))
		d.must(db.Update(func(txn *badger.Txn) error { return txn.Set([]byte("a"), nil) }))
		d.must(db.Close())
		for _, text := range []string{key, hex.EncodeToString([]byte(key)),
			base64.StdEncoding.EncodeToString([]byte(key))} {
			for _, end := range []string{"", "\r\n"} {
				d.write("key", text+end)
				d.kvctl("import -dry-run -encryption-key-file key -from badger "+dir, 0,
					"import: 1")
			}
		}
	}
}

func TestAnUnmergedKeyOfBadgerIsLeftOut(t *testing.T) {
	testkit.Slow(t)
	d, _ := realDesk(t)
	db := d.badger("db", nil)
	add := func(key string, parts ...string) *badger.MergeOperator {
		op := db.GetMergeOperator([]byte(key),
			func(a, b []byte) []byte { return slices.Concat(a, b) }, time.Hour)
		for _, part := range parts {
			d.must(op.Add([]byte(part)))
		}
		return op
	}
	add("merged", "a", "b").Stop()
	single, parts := add("single", "c"), add("parts", "d", "e")
	d.must(os.CopyFS("crashed", os.DirFS("db")))
	single.Stop()
	parts.Stop()
	d.must(db.Close())
	d.kvctl("import -from badger crashed", 4, "Left out: 1", "MergeOperator", "database parts")
	d.prints("scan", "merged\tab\nsingle\tc\n")
	d.kvctl("import -from badger db", 0, "Imported: 1")
	d.prints("get parts", "de\n")
}
