//go:build heavy

package kvctl

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

func TestNoReadableBackupOfEncryptedData(t *testing.T) {
	t.Chdir(t.TempDir())
	dir := t.TempDir()
	secondHasAKey := func(t testing.TB, nodes int, _ ...kvtest.Option) *kvtest.Cluster {
		return kvtest.NewGroup(t, nodes, kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 1 {
				o.Dir = dir
				o.EncryptionKey = bytes.Repeat([]byte{1}, 32)
			}
		}))
	}
	atDesk(t, secondHasAKey, 2, func(d *desk, _ *kvtest.Cluster) {
		d.kvctl("backup -addr http://n1 monday", 1, "kvctl keygen", "-unencrypted")
		d.glob("*", 0)
		public := strings.TrimSpace(d.kvctl("keygen key", 0))
		d.kvctl("backup -encrypt "+public+" -unencrypted monday", 2)
		d.kvctl("backup -encrypt "+public+" sealed", 0, "It is encrypted")
		d.kvctl("backup -unencrypted monday", 0)
		d.kvctl("backup -since monday tuesday", 0, "anybody can read")
	})
}

func TestEncryptedDirectories(t *testing.T) {
	testkit.Slow(t)
	d, n := realDesk(t)
	key := bytes.Repeat([]byte("\xff\n k"), 8)
	d.write("raw", string(key))
	d.write("hex", fmt.Sprintf("\ufeff%x\r\n", key))
	d.write("other", strings.Repeat("ab", 32))
	d.write("both", strings.Repeat("ab", 32)+"\n"+base64.StdEncoding.EncodeToString(key)+"\n")
	d.write("short", "abcd\n")
	const with = " -encryption-key-file "
	d.set(n, "a")
	d.kvctl("backup monday", 0)
	d.kvctl("restore -standalone -dir alone monday"+with+"hex", 0)
	d.kvctl("restore -id n1 -peers n1=a:7001 -cluster c -dir host monday"+with+"raw", 0)
	for _, line := range []string{"get a -dir alone", "get a -dir host", "verify alone",
		"recover -yes -dir host"} {
		out := d.kvctl(line, 1, "Give the directory's key") + d.kvctl(line+with+"other", 1)
		if strings.Contains(out, "another survivor") {
			t.Error("a missing key counts as damage")
		}
		d.kvctl(line+with+"both", 0)
	}
	d.kvctl("standalone -dir host", 0)
	d.prints("get a -dir host"+with+"hex", "value\n")
	d.kvctl("verify alone"+with+"short", 1, "32 bytes")
	if strings.Contains(d.kvctl("verify alone"+with+"c2VjcmV0", 1, "name of a file"), "c2V") {
		t.Error("what may be the key was printed")
	}

	db, err := badger.Open(badger.DefaultOptions("db").WithLogger(nil).WithEncryptionKey(key).
		WithIndexCacheSize(1 << 20).WithMemTableSize(8 << 20).WithValueLogFileSize(4 << 20))
	d.must(err)
	d.must(db.Update(func(txn *badger.Txn) error { return txn.Set([]byte("b"), []byte("c")) }))
	d.must(db.Close())
	d.kvctl("import -from badger db", 1, "needs another key")
	d.kvctl("import -from badger db"+with+"raw", 0)
	d.prints("get b", "c\n")
}
