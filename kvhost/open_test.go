package kvhost

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hessonite/kv"
)

func TestDefaults(t *testing.T) {
	name, err := os.Hostname()
	must(t, err)
	for addr, listen := range map[string]string{
		"store-0.store:7000": ":7000", "192.0.2.1:9": ":9",
		"127.0.0.2:9": "127.0.0.2:9", "[::1]:9": "[::1]:9", "localhost:9": "localhost:9",
	} {
		c, err := newConfig(Options{Cluster: "x", Dir: "d", Peers: []string{name + "=" + addr}})
		if err != nil || c.ID != name || c.Advertise != addr || c.Listen != listen {
			t.Errorf("%s: %+v, %v", addr, c, err)
		}
	}
}

// Each Open fails at another step. If it left the address or a lock taken, the next could not get
// as far.
func TestFailedOpenReleasesEverything(t *testing.T) {
	withHosts(t, func(c *hosts) {
		o := c.options("a")
		o.Peers = o.Peers[:1]
		for _, name := range []string{voterDir + "/raft.db", nodeDir,
			ownerFile + ".tmp", "data#2"} {
			must(c.T, os.MkdirAll(filepath.Join(o.Dir, name, "in the way"), 0o700))
			if _, err := c.try(c.Context(), o); err == nil {
				c.Fatalf("opened in spite of %s", name)
			}
			must(c.T, os.RemoveAll(filepath.Join(o.Dir, name)))
		}
		c.open(o)
		c.count("a", 1)
	})
}

func FuzzDecodeOwner(f *testing.F) {
	f.Add([]byte(`{"format":1,"cluster":"orders","id":"a","addr":"a:1"}`))
	f.Add([]byte(`{"format":2,"cluster":"orders","id":"a"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		o, err := decodeOwner(bytes.NewReader(b))
		if err == nil && (o.Format > lastFormat || o.ID == "" || o.Cluster == "") ||
			err != nil && !errors.Is(err, kv.ErrDamaged) && !errors.Is(err, kv.ErrForeign) {
			t.Fatalf("%+v, %v", o, err)
		}
	})
}
