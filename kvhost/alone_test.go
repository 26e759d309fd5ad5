//go:build heavy

package kvhost

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/auth/secret"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/testing/compat"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/transport"
)

// atOnce is how much virtual time a start may take that waits for nothing.
const atOnce = 150 * time.Millisecond

func (c *hosts) loneOptions() Options {
	o := Options{Dir: filepath.Join(c.dir, loneID)}
	private.Of(&o.Node).Disk.Small = true
	return o
}

// startAlone starts the host n1 with only its directory, and these parts.
func (c *hosts) startAlone(parts ...kv.Part) *Host {
	c.Helper()
	h, err := Start(c.within(time.Minute), c.loneOptions(), parts...)
	must(c.T, err)
	c.Cleanup(func() { must(c.T, h.Close()) })
	c.up[loneID] = h
	return h
}

// crash leaves the directory of a host as kill -9 would. Its files keep their identities.
func (c *hosts) crash(id string) {
	c.Helper()
	dir, left := c.up[id].cfg.Dir, filepath.Join(c.TempDir(), "left")
	synctest.Wait() // a kill stops all writes at once, whereas a copy takes a while
	must(c.T, dircopy.Copy(dir, left))
	c.kill(id)
	must(c.T, os.RemoveAll(dir))
	must(c.T, os.Rename(left, dir))
}

func TestLoneHostStartsAtOnce(t *testing.T) {
	withHosts(t, func(c *hosts) {
		ends := []func(id string){c.crash, func(id string) { c.close(id) }, c.crash, c.crash}
		for i, end := range ends {
			began := time.Now()
			h := c.startAlone()
			if c.count(loneID, int64(i+1)); time.Since(began) > atOnce {
				c.Errorf("start %d has taken %v", i+1, time.Since(began))
			}
			if level := h.Node().View().Level; level != cluster.MaxLevel {
				c.Errorf("it runs at feature level %d", level)
			}
			time.Sleep(time.Duration(i) * time.Second)
			end(loneID)
		}
	})
}

// The names of a host that runs alone do not suffice, because a cluster may call this one.
func TestSolePeerListensFirst(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Cluster, o.Peers = loneCluster, []string{"n1=n1:1"} }
		for i := range int64(3) {
			began := time.Now()
			c.start(loneID)
			c.count(loneID, i+1)
			took := time.Since(began)
			if took < 1500*time.Millisecond || took > 1900*time.Millisecond {
				c.Errorf("start %d has taken %v, want 1.5 to 1.9 s", i+1, took)
			}
			c.crash(loneID)
		}
	})
}

// soleVoter gives a the only vote, and leases that outlast the time for which it listens.
func soleVoter(o *Options) {
	o.Peers, o.Advertise, o.Copies, o.Lease = o.Peers[:1], o.ID+":1", 2, 5*time.Second
}

func TestSoleVoterEndsOnlyTheLeasesOfItsHost(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.adjust = soleVoter
		c.start("a", "b")
		c.until("b has a copy", func() bool {
			return c.up["a"].hasAllCopies(c.up["a"].coord.View())
		})
		c.count("a", 1)
		must(c.T, c.up["a"].Node().HandOver(c.within(time.Minute), "b"))
		c.count("b", 2)
		c.crash("a")
		c.net.Isolate("b")
		a := c.open(c.options("a")).Node()
		c.until("a leads", func() bool {
			leads := a.Status().CanWrite
			if leads && c.status("b").CanRead {
				c.Fatal("a and b serve at the same time")
			}
			return leads
		})
		c.count("a", 3)
	})
}

// Another store may be a copy, and the lock on a copy says nothing about its original.
func TestSoleVoterOutwaitsAnotherStore(t *testing.T) {
	withHosts(t, func(c *hosts) {
		o := c.loneOptions()
		o.Lease = 5 * time.Second
		admission := func() time.Duration {
			began := time.Now()
			h, err := Open(c.Context(), o)
			must(c.T, err)
			c.Cleanup(func() { must(c.T, h.Close()) })
			c.up[loneID] = h
			c.until("it is admitted", func() bool { return h.isListedIn(h.coord.View()) })
			return time.Since(began)
		}
		admission()
		c.count(loneID, 1)
		c.crash(loneID)
		if took := admission(); took > time.Second {
			c.Errorf("the same store was admitted after %v", took)
		}
		c.crash(loneID)
		must(c.T, os.RemoveAll(filepath.Join(o.Dir, nodeDir)))
		if took := admission(); took < 5*time.Second {
			c.Errorf("another store was admitted after %v", took)
		}
	})
}

// The lock on a directory says nothing about a process that other voters serve.
func TestOnlyASoleVoterSkipsTheWait(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Peers, o.Lease = o.Peers[:2], 20*time.Second }
		c.start("a", "b")
		c.net.Isolate("b") // so that neither can say that it closes
		c.crash("a")
		c.crash("b")
		c.net.Heal()
		began := time.Now()
		a, b := c.open(c.options("a")), c.open(c.options("b"))
		c.until("one is admitted", func() bool {
			return a.isListedIn(a.coord.View()) || b.isListedIn(b.coord.View())
		})
		if took := time.Since(began); took < 15*time.Second {
			c.Errorf("a host was admitted after %v", took)
		}
	})
}

func threePeersOfLocal(o *Options) {
	o.Cluster, o.Peers = "local", []string{"n1=n1:1", "n2=n2:1", "n3=n3:1"}
}

func (c *hosts) untilGrown() {
	c.Helper()
	c.until("all three have a copy and a vote", func() bool {
		h := c.up["n2"]
		v := h.coord.View()
		return h.unready() == nil && !c.up["n1"].changing() && v.Placement.Copies == 3 &&
			h.hasAllCopies(v) && c.voters("n2") == "n1n2n3"
	})
}

// Its log lists only itself. If it led, it might do so in the term of the real leader, and a sound
// voter that saw the two logs differ would stop.
func TestCopyFromBeforeTheGrowthStopsNobody(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.startAlone()
		c.count(loneID, 1)
		c.close(loneID)
		putBack := c.copyOf(c.loneOptions().Dir)
		c.adjust = threePeersOfLocal
		c.start("n1", "n2", "n3")
		c.untilGrown()
		c.kill("n1")
		c.count("n2", 2)
		putBack()
		old := c.open(c.options("n1"))
		time.Sleep(10 * time.Second)
		for id, h := range c.up {
			if err := h.coord.Status().Err; errors.Is(err, consensus.ErrDiverged) {
				c.Errorf("the voter of %s has stopped: %v", id, err)
			}
		}
		must(c.T, old.Ready(c.within(time.Minute)))
		c.count("n2", 3)
		c.count("n1", 4)
	})
}

// As after a machine's image was restored: its options are the old ones too.
func TestCopyOfASolePeerWithItsOldPeersStopsNobody(t *testing.T) {
	withHosts(t, func(c *hosts) {
		solePeer := func(o *Options) { o.Cluster, o.Peers = loneCluster, []string{"n1=n1:1"} }
		c.adjust = solePeer
		c.start("n1")
		c.count("n1", 1)
		c.close("n1")
		putBack := c.copyOf(c.options("n1").Dir)
		c.adjust = threePeersOfLocal
		c.start("n1", "n2", "n3")
		c.untilGrown()
		c.count("n2", 2)
		c.kill("n1")
		putBack()
		c.adjust = solePeer
		c.open(c.options("n1"))
		time.Sleep(10 * time.Second)
		for id, h := range c.up {
			if err := h.coord.Status().Err; errors.Is(err, consensus.ErrDiverged) {
				c.Errorf("the voter of %s has stopped: %v", id, err)
			}
		}
		c.count("n2", 3)
	})
}

func TestLoneHostGrowsToThree(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.startAlone()
		c.fill(loneID)
		c.count(loneID, 1)
		c.close(loneID)
		c.adjust = threePeersOfLocal
		c.open(c.options("n2")) // the order does not matter
		c.open(c.options("n3"))
		time.Sleep(5 * time.Second)
		c.start("n1")
		c.count("n1", 2)
		c.untilGrown()
		if holds(c.options("n1").Dir, formerFile) {
			c.Error("n1 takes itself for a host that has moved")
		}
		c.kill("n1")
		c.count("n3", 3)
		c.checkEntries("n2")

		_, err := Open(c.Context(), c.loneOptions())
		fails(c.T, err, kv.ErrInvalid, "has run with Peers", `"n1" of cluster "local"`)
		c.start("n1")
		c.count("n1", 4)
	})
}

func TestDirectoryOfAPeerDoesNotRunAlone(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Cluster, o.Peers = loneCluster, []string{"n1=n1:1"} }
		c.start(loneID)
		c.count(loneID, 1)
		c.close(loneID)
		o := c.loneOptions()
		file := filepath.Join(o.Dir, ownerFile)
		whole, err := os.ReadFile(file)
		must(c.T, err)
		for _, text := range [][]byte{whole[:20], whole} {
			must(c.T, os.WriteFile(file, text, 0o600))
			_, err := Start(c.within(time.Minute), o)
			fails(c.T, err, kv.ErrInvalid, "has run with Peers", "kvctl standalone")
		}
		must(c.T, Standalone(c.Context(), o.Dir))
		c.startAlone()
		c.count(loneID, 2)

		c.close(loneID)
		must(c.T, os.WriteFile(file, whole[:20], 0o600)) // its log shows that it has run alone
		c.startAlone()
		c.count(loneID, 3)
	})
}

func TestCompatDirectoryOfAPeerDoesNotRunAlone(t *testing.T) {
	for _, release := range compat.Releases() {
		dir := t.TempDir()
		release.Unpack(t, "closed", dir)
		h, err := Open(t.Context(), Options{Dir: filepath.Join(dir, "a")})
		if err == nil {
			_ = h.Close()
		}
		fails(t, err, kv.ErrInvalid, "has run with Peers")
	}
}

func TestLostSettingStartsNoLoneHost(t *testing.T) {
	end, err := transport.NewNetwork().Listen(transport.MemoryOptions{NodeID: "n1"})
	must(t, err)
	defer end.Close()
	for _, o := range []Options{{Cluster: "local"}, {ID: "n1"}, {Peers: []string{""}},
		{Peers: []string{"n1=127.0.0.1:1"}}, {Listen: "127.0.0.1:0"}, {Advertise: "127.0.0.1:1"},
		{Transport: end}, {Copies: 3}, {Node: kv.Options{MinInSync: 2}}, {Secret: "short"}} {
		o.Dir = filepath.Join(t.TempDir(), "data")
		h, err := Open(t.Context(), o)
		if err == nil {
			_ = h.Close()
		}
		if fails(t, err, kv.ErrInvalid); holds(o.Dir, "") {
			t.Errorf("%+v has made the directory", o)
		}
	}
}

func TestSecondLoneHostLeavesTheFirstAlone(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.startAlone()
		c.count(loneID, 1)
		_, err := Start(c.within(time.Minute), c.loneOptions())
		fails(c.T, err, kv.ErrLocked)
		c.count(loneID, 2)
	})
}

func TestCopyOfALoneHost(t *testing.T) {
	if !tellsCopies(t) {
		return
	}
	withHosts(t, func(c *hosts) {
		dir := c.loneOptions().Dir
		c.startAlone()
		c.count(loneID, 1)
		c.close(loneID)
		c.copyOf(dir)()
		c.startAlone()
		c.count(loneID, 2)

		c.crash(loneID)
		c.copyOf(dir)()
		c.startAlone()
		c.count(loneID, 3)
	})
}

func TestLoneHostIsRestored(t *testing.T) {
	withHosts(t, func(c *hosts) {
		var backup bytes.Buffer
		h := c.startAlone()
		c.count(loneID, 1)
		_, err := h.Node().Backup(c.Context(), &backup, kv.Version{})
		must(c.T, err)
		c.loseDisk(loneID)
		must(c.T, Restore(c.Context(), c.loneOptions(), GroupBackup{Files: []io.Reader{&backup}}))
		c.startAlone()
		c.count(loneID, 2)
	})
}

// A warning that it has no replica could never be ended.
func TestLoneHostIsHealthy(t *testing.T) {
	const shared = "0123456789abcdef0123456789abcdef"
	withHosts(t, func(c *hosts) {
		var log strings.Builder
		o := c.loneOptions()
		o.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		o.Secret = shared
		for range 2 {
			h, err := Start(c.within(time.Minute), o)
			must(c.T, err)
			defer h.Close()
			time.Sleep(15 * time.Second)
			list, err := secret.Parse(shared)
			must(c.T, err)
			r, w := httptest.NewRequest("GET", "/admin/v1/status", nil), httptest.NewRecorder()
			r.Header.Set("Authorization", "Bearer "+list.Keys[0].Token())
			h.Admin(kvhttp.AdminOptions{}).ServeHTTP(w, r)
			if text := w.Body.String(); w.Code != http.StatusOK || !strings.Contains(text, `"ok"`) ||
				strings.Contains(text, `"watch"`) {
				c.Errorf("the status is %d %s", w.Code, text)
			}
			w = httptest.NewRecorder()
			kvhttp.Status(h.Node()).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
			if !strings.Contains(w.Body.String(), "Its host runs alone") {
				c.Errorf("the node's page is %s", w.Body)
			}
			if _, reports := h.transport.(cluster.DelayReporter); !reports {
				c.Error("its leases would not stretch under load")
			}
			must(c.T, h.Close())
		}
		if log.Len() > 0 {
			c.Errorf("it has warned:\n%s", &log)
		}
	})
}
