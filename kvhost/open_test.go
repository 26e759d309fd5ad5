//go:build heavy

package kvhost

import (
	"bytes"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// alone returns the options of a single peer on a free port.
func alone(t *testing.T) Options {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	return Options{Cluster: "orders", ID: "a", Dir: filepath.Join(t.TempDir(), "a"),
		Peers: []string{" a = " + l.Addr().String()}}
}

func TestWrongOptionsLeaveNothing(t *testing.T) {
	testkit.RealTime(t)
	for word, spoil := range map[string]func(*Options){
		"Cluster is empty": func(o *Options) { o.Cluster = "" },
		"Options.ID, ":     func(o *Options) { o.ID = "a " },
		`lists ["a"]`:      func(o *Options) { o.ID = "z" },
		"Dir is empty":     func(o *Options) { o.Dir = "" },
		"Peers is empty":   func(o *Options) { o.Peers = nil },
		`"b:1"`:            func(o *Options) { o.Peers = append(o.Peers, "b:1") },
		"is one ID":        func(o *Options) { o.Peers[0] += ",b=b:1" },
		"has no port":      func(o *Options) { o.Peers = append(o.Peers, "b=b") },
		"is a URL":         func(o *Options) { o.Peers = []string{"a=http://a:1"} },
		"ID of its own":    func(o *Options) { o.Peers = append(o.Peers, o.Peers...) },
		`this host is "z"`: func(o *Options) { o.ID, o.Advertise = "z", o.Peers[0][5:] },
		`write "b"`:        func(o *Options) { o.Peers = append(o.Peers, "\ufeffb=127.0.0.1:1") },
		`"b#2", which`:     func(o *Options) { o.Peers = append(o.Peers, "b#2=127.0.0.1:1") },
		"at most":          func(o *Options) { o.Peers[0] = strings.Repeat("b", 300) + "=b:1" },
		"leave them empty": func(o *Options) { o.Node.ID = "a" },
		"MinInSync is 2":   func(o *Options) { o.Node.MinInSync = 2 },
		"is negative":      func(o *Options) { o.Node.MaxMemory = -1 },
		"names a node":     func(o *Options) { o.ID = "a#2" },
		"-1 copies":        func(o *Options) { o.Copies = -1 },
		"give 2 to":        func(o *Options) { o.Copies, o.Node.MinInSync = 1, 2 },
		"Options.Zone":     func(o *Options) { o.Zone = "west " },
		"GoneAfter":        func(o *Options) { o.GoneAfter = -1 },
		"KeyFile":          func(o *Options) { o.TLSFiles.CAFile = "ca.pem" },
	} {
		o := alone(t)
		o.Listen = "127.0.0.1:0"
		spoil(&o)
		_, err := Open(t.Context(), o)
		fails(t, err, kv.ErrInvalid, word)
		if _, err := os.Stat(o.Dir); err == nil {
			t.Errorf("%s: the directory was made", word)
		}
	}
}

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

func TestDirectoryOfAnotherIsRefused(t *testing.T) {
	testkit.Slow(t)
	o := alone(t)
	o.Listen = "127.0.0.1:0"
	h, err := Open(t.Context(), o)
	must(t, err)
	_, err = Open(t.Context(), o)
	fails(t, err, kv.ErrLocked)
	must(t, h.Close())
	for word, spoil := range map[string]func(*Options){
		`this is "a" of "billing"`: func(o *Options) { o.Cluster = "billing" },
		`belongs to host "a"`:      func(o *Options) { o.ID, o.Peers = "b", []string{"b=b:1"} },
		"directory of a node":      func(o *Options) { o.Dir = filepath.Join(o.Dir, nodeDir) },
	} {
		other := o
		spoil(&other)
		_, err := Open(t.Context(), other)
		fails(t, err, kv.ErrForeign, word)
	}
	must(t, os.WriteFile(filepath.Join(o.Dir, ownerFile), []byte(`{"format`), 0o600))
	fails(t, Recover(t.Context(), o.Dir), kv.ErrDamaged, ownerFile)
	o.Cluster = "billing"
	_, err = Open(t.Context(), o)
	fails(t, err, kv.ErrForeign)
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
