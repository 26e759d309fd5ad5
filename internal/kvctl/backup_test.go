//go:build heavy

package kvctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/internal/kvctl/backup"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

// The keys "b" and "c" are in the lower half of the slots, and "a" and "d" in the upper.

func (d *desk) glob(pattern string, want int) []string {
	d.Helper()
	paths, _ := filepath.Glob(pattern)
	if len(paths) != want {
		d.Fatalf("%s: %q, want %d", pattern, paths, want)
	}
	return paths
}

// flip changes the byte in the middle of a file, or changes it back.
func (d *desk) flip(path string) {
	b, err := os.ReadFile(path)
	d.must(err)
	b[len(b)/2] ^= 1
	d.must(os.WriteFile(path, b, 0o600))
}

// onBackup serves a node, and lets f meddle with each request for files.
func (d *desk) onBackup(n *kv.Node, f func(http.ResponseWriter) http.ResponseWriter) {
	d.serve(n.Status().ID, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/backup") || strings.HasSuffix(r.URL.Path, "/cut") {
			w = f(w)
		}
		deskAdmin(n).ServeHTTP(w, r)
	}))
}

// withoutCuts is a handler at which each cut fails.
func withoutCuts(n *kv.Node) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.URL.Path = strings.Replace(r.URL.Path, "/cut", "/unknown", 1)
		deskAdmin(n).ServeHTTP(w, r)
	})
}

func TestBackupAndRestoreOfTwoGroups(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(t.TempDir())
	atDesk(t, kvtest.NewGroup, 2, func(d *desk, c *kvtest.Cluster) {
		n := c.Node(0)
		d.set(n, "a")
		d.set(n, "b")
		split := sync.OnceFunc(func() {
			upper := cluster.Slots(8192, 16383)
			if _, err := n.Split(d.Context(), upper, []string{"n2"}); err != nil {
				d.Error(err)
			}
			time.Sleep(time.Minute) // until both parts have dropped the other's shards
		})
		d.serve("n1", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/backup") {
				split()
			}
			withoutCuts(n).ServeHTTP(w, r)
		}))
		d.kvctl("backup old", 1, "starting again", "this release does not serve", "give -stale")
		d.glob("*", 0)
		d.kvctl("backup -stale old", 0, "slots 0-8191", "slots 8192-16383")
		d.kvctl("verify old", 0, "half a transaction: -stale")
		d.serve("n1", deskAdmin(n))
		d.kvctl("backup old", 1, "overwrites nothing")
		d.must(n.Delete(d.Context(), []byte("b")))
		d.set(n, "c")
		d.kvctl("backup -since old new", 0, "1 incremental", "All groups are of one moment")
		d.must(os.RemoveAll("old"))
		d.glob("*", 1)
		d.checkVerify(d.glob("new/*.backup", 4))

		d.set(n, "d")
		d.kvctl("restore -to n1 new", 2, "each group")
		d.kvctl("reset n1 -yes", 0)
		d.kvctl("restore -to n1,n2 new -yes", 1, "leads a group")
		d.kvctl("restore -to -,n1 new -yes", 1, "still holds slots 8192-16383")
		d.kvctl("reset n2 -yes", 0)
		d.kvctl("restore -to n1,n2 new", 1, "nothing was changed")
		d.holds(n, 0)
		d.kvctl("restore -to n1,n2 new -yes", 0)
		d.checkRestored(n)
	})

	d, peer := newDesk(t), "a="+testport.Addr(t)
	d.kvctl("restore -standalone -dir host new", 1, "one group")
	d.kvctl("restore -cluster shop -id a -peers a=nowhere -dir host new", 1, "nowhere")
	d.kvctl("restore -cluster shop -id z -peers "+peer+" -dir host new", 1, "lists")
	d.glob("host", 0)
	d.kvctl("restore -cluster shop -id a -peers "+peer+" -dir host new", 0, "has the data")
	d.kvctl("verify host", 0, `"a#2" is intact`, "lists the voters a")
	d.must(os.Rename("host/raft", "away"))
	d.kvctl("verify host", 0, "no voter's log")
	d.must(os.Rename("away", "host/raft"))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	h, err := kvhost.Open(ctx, kvhost.Options{Cluster: "shop", ID: "a", Dir: "host",
		Peers: []string{peer}, Node: kv.Options{Patience: time.Minute}})
	d.must(err)
	defer h.Close()
	d.must(h.Ready(ctx))
	d.checkRestored(h.Node())
}

func (d *desk) checkRestored(n *kv.Node) {
	for key, want := range map[string]error{
		"a": nil, "b": kv.ErrNotFound, "c": nil, "d": kv.ErrNotFound,
	} {
		d.reads(n, key, want)
	}
}

// checkVerify takes the full and the incremental file of two groups.
func (d *desk) checkVerify(files []string) {
	d.kvctl("verify new", 0, "intact and complete")
	d.kvctl(fmt.Sprint("verify ", files[3], " ", files[0], " ", files[2]), 0, "complete")
	d.kvctl("verify "+files[0], 1, "do not hold all slots")
	d.kvctl("verify "+files[1], 1, "incremental")
	d.flip(files[2])
	d.kvctl("verify new", 1, files[2], "at byte")
	d.kvctl("backup -since new newer", 1, files[2])
	d.kvctl("restore -to n1,n2 new -yes", 1, files[2])
	d.flip(files[2])
	d.must(os.Rename(files[1], "away"))
	d.kvctl("verify new", 1, files[1])
	d.must(os.Link(files[3], files[1]))
	d.kvctl("verify new", 1, "another backup")
	d.must(os.Rename("away", files[1]))
}

// halfWriter fails in the middle of the first write.
type halfWriter struct{ http.ResponseWriter }

func (w halfWriter) Write(b []byte) (int, error) {
	n, _ := w.ResponseWriter.Write(b[:len(b)/2])
	return n, errors.New("broken on purpose")
}

func TestFailedBackupLeavesNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	atDesk(t, kvtest.NewGroup, 2, func(d *desk, c *kvtest.Cluster) {
		d.set(c.Node(0), "a")
		d.onBackup(c.Node(0), func(w http.ResponseWriter) http.ResponseWriter {
			time.Sleep(backup.StallLimit + time.Second)
			return w
		})
		d.kvctl("backup -addr http://n1 out", 1, "stood still")
		d.onBackup(c.Node(0),
			func(w http.ResponseWriter) http.ResponseWriter { return halfWriter{w} })
		d.kvctl("backup -addr http://n1 out", 1, "no backup was made", "broken on purpose")
		d.kvctl("backup no/such/place", 1, "no backup was made")
		d.glob("*", 0)
		d.kvctl("backup out", 0) // from n2

		c.CutCoordinator(1, true)
		c.Kill(0)
		time.Sleep(time.Minute)
		d.kvctl("backup -addr http://n2 cut", 1, "-stale")
		d.kvctl("backup -addr http://n2 -stale cut", 0, "may be older")
	})
}

// onWrite calls a function before each write.
type onWrite struct {
	http.ResponseWriter
	f func()
}

func (w onWrite) Write(b []byte) (int, error) {
	w.f()
	return w.ResponseWriter.Write(b)
}

func twoGroups(t testing.TB, n int, opts ...kvtest.Option) *kvtest.Cluster {
	return kvtest.NewGroup(t, n/2, append(opts, kvtest.Split(2))...)
}

func TestCutThatBreaksOffIsRepeated(t *testing.T) {
	t.Chdir(t.TempDir())
	atDesk(t, twoGroups, 4, func(d *desk, c *kvtest.Cluster) {
		d.set(c.Node(0), "a")
		kill := sync.OnceFunc(func() { c.Kill(2) })
		d.onBackup(c.Node(0),
			func(w http.ResponseWriter) http.ResponseWriter { return onWrite{w, kill} })
		d.kvctl("backup -addr http://n1 out", 0, "starting again", "All groups are of one moment")
		d.kvctl("backup -stale stale", 0, "half a transaction: -stale")

		d.must(kv.BackupDir(d.Context(), c.Node(1), "go", kv.BuildOn("out")))
		d.kvctl("verify go", 0, "1 incremental", "of one moment", "intact and complete")
		for _, dir := range []string{"out", "go"} {
			s, err := backupset.Read(d.Context(), dir)
			if d.must(err); s.Groups[0].Name != "main" || s.Groups[1].Name != "main-2" {
				d.Errorf("%s has the groups %q and %q", dir, s.Groups[0].Name, s.Groups[1].Name)
			}
		}
	})
}

func TestStandaloneNodeAndItsDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	kvtest.Bubble(t, func(t *testing.T) {
		d := newDesk(t)
		open := func(o kv.Options) *kv.Node {
			n, err := kv.Open(t.Context(), o)
			d.must(err)
			t.Cleanup(func() { n.Close() })
			return n
		}
		n := open(kv.Options{ID: "one"})
		d.serve("one", deskAdmin(n))
		d.kvctl("backup empty", 0)
		d.must(n.Set(t.Context(), []byte("long"), make([]byte, 1<<20)))
		d.must(kv.BackupDir(t.Context(), n, "out", kv.BuildOn("empty")))
		if text := d.kvctl("backup -since out next", 0); strings.Contains(text, "no cut") {
			t.Error("a standalone node makes no cut")
		}
		d.set(n, "later")
		d.kvctl("restore -to one out -yes", 0, "keys: 2")
		d.holds(n, 1)

		d.kvctl("restore -standalone -dir node out", 0)
		d.kvctl("restore -standalone -dir node out", 1, "overwrites nothing")
		d.kvctl("verify node", 0, "is intact")
		for _, pattern := range []string{"000001.vlog", "000001.sst"} {
			file := d.glob("node/*/"+pattern, 1)[0]
			d.flip(file)
			d.kvctl("verify node", 1, "damaged")
			d.flip(file)
		}
		d.reads(open(kv.Options{Dir: "node"}), "long", nil)
		d.kvctl("verify node", 1, "in use")
		d.kvctl("verify "+t.TempDir(), 1, "no node")
	})
}

func TestPackedBackups(t *testing.T) {
	t.Chdir(t.TempDir())
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		n := c.Node(0)
		public := strings.TrimSpace(d.kvctl("keygen key", 0))
		d.kvctl("keygen key", 1, "exists")
		d.kvctl("keygen other", 0)
		d.kvctl("backup -encrypt nonsense out", 2, "age1")
		d.set(n, "a")
		d.kvctl("backup -compress small", 0)
		d.kvctl("backup -since small plain", 0, "1 incremental")
		d.kvctl("verify plain", 0, "intact")
		if text := d.kvctl("backup -since plain -encrypt "+public+" one", 0); strings.Contains(text,
			"incremental") {
			d.Errorf("an encrypted backup builds on files that are not:\n%s", text)
		}
		d.set(n, "b")
		d.kvctl("backup -since one -encrypt "+public+" two", 0, "1 incremental", "encrypted")
		d.kvctl("backup -since two three", 2, "give -encrypt")
		d.kvctl("verify two", 0, "intact", "give -decrypt")
		d.kvctl("verify -decrypt other two", 1, "no key")
		last := d.glob("two/*.1.backup", 1)[0]
		d.kvctl("verify "+last, 1, "encrypted")
		d.flip(last)
		d.kvctl("verify two", 1, "has changed")
		d.flip(last)

		d.kvctl("reset n1 -yes", 0)
		d.kvctl("restore -to n1 -yes two", 1, "-decrypt FILE")
		d.kvctl("restore -to n1 -yes -decrypt key two", 0)
		d.holds(n, 2)
	})
}
