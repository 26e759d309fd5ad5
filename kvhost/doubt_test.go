//go:build heavy

package kvhost

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
)

// refuses checks that each kind of request through a host fails, and says why.
func (c *hosts) refuses(h *Host, want error, words ...string) {
	c.Helper()
	n, key := h.Node(), []byte("n")
	errOf := func(_ any, err error) error { return err }
	for _, request := range []func() error{
		func() error { return n.Set(c.Context(), key, nil) },
		func() error { return errOf(n.Get(c.Context(), key)) },
		func() error { return errOf(n.Get(c.Context(), key, kv.Stale(time.Hour))) },
		func() error { return errOf(n.Add(c.Context(), key, 1)) },
		func() error { return errOf(n.Count(c.Context(), nil)) },
		func() error {
			return n.Transact(c.Context(), func(tx *kv.Tx) error { return errOf(tx.Get(key)) })
		},
		func() error {
			for _, err := range n.Watch(c.within(time.Minute), nil, kv.Now) {
				return err
			}
			return nil
		},
	} {
		err := request()
		fails(c.T, err, want, words...)
		fails(c.T, err, kv.ErrNoOwner)
	}
}

// spare returns the options of a host with a directory that is no peer.
func (c *hosts) spare(id, peers string) Options {
	o := c.listing(id, peers)
	o.Advertise = id + ":1"
	return o
}

func TestStandaloneDirectoryAsksThePeers(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.countAlone(c.options("a").Dir, 1)
		must(c.T, os.CopyFS(c.options("b").Dir, os.DirFS(c.options("a").Dir)))
		c.start("a")
		_, err := c.try(c.Context(), c.options("b"))
		fails(c.T, err, consensus.ErrOtherCluster, `["a"]`, "move this directory away")
		c.countAlone(c.options("b").Dir, 2)
		c.count("a", 2)
	})
}

// The copies start while they cannot reach each other, so asking does not help.
func TestCopiesOfAStandaloneDirectoryServeNothing(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		for _, id := range []string{"a", "b", "c"} {
			c.countAlone(c.options(id).Dir, 1)
			c.start(id)
			c.stop(id)
		}
		for _, id := range []string{"a", "b", "c"} {
			c.open(c.options(id))
		}
		time.Sleep(3 * time.Second)
		for _, h := range c.up {
			c.refuses(h, consensus.ErrOtherCluster, "move their directories away")
		}
		worker := c.options("w")
		worker.Dir = ""
		c.refuses(c.open(worker), consensus.ErrOtherCluster)

		// An empty host must not decide the matter by joining one of the two that are left.
		c.loseDisk("b")
		c.open(c.options("b"))
		time.Sleep(10 * time.Second)
		c.refuses(c.up["a"], consensus.ErrOtherCluster)
		c.refuses(c.up["c"], consensus.ErrOtherCluster)
		c.loseDisk("c")
		c.open(c.options("c"))
		c.follows("abc", 3, 2)
		c.count("c", 2)
	})
}

func TestSpareForwardsToNoOtherCluster(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.found("a")
		spare := c.open(c.spare("b", "a"))
		must(c.T, spare.SetCopies(c.within(time.Minute), 2))
		time.Sleep(5 * time.Second)
		c.count("b", 1)
		c.loseDisk("a")
		// The spare hears nothing of the voters, so it has no doubt yet.
		c.net.Intercept(func(_, _ cluster.NodeID, p transport.Protocol,
			_ *transport.Frame) transport.Verdict {
			if p == "coordinate" {
				return transport.Break
			}
			return transport.Pass
		})
		c.roll("a", "a")
		_, err := spare.Node().Get(c.Context(), []byte("n"), kv.Linearizable())
		fails(c.T, err, consensus.ErrOtherCluster)
		c.net.Intercept(nil)
		c.count("a", 1) // the spare is a stray to it

		time.Sleep(5 * time.Second)
		c.refuses(spare, consensus.ErrOtherCluster, "backup -stale")
		var file bytes.Buffer
		_, err = kv.BackupStale(c.Context(), spare.Node(), &file, c.status("b").Holds, kv.Version{})
		must(c.T, err)
		c.loseDisk("a", "b")
		must(c.T, Restore(c.Context(), c.listing("a", "a"), GroupBackup{Files: []io.Reader{&file}}))
		c.roll("a", "a")
		c.count("a", 2)
	})
}

func TestSpareSaysThatAllVotersAreLost(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.found("ab")
		spare := c.open(c.spare("s", "ab"))
		must(c.T, spare.Ready(c.within(time.Minute)))
		c.loseDisk("a", "b")
		c.open(c.listing("a", "abc")) // c never comes, so they found no other cluster
		c.open(c.listing("b", "abc"))
		time.Sleep(20 * time.Second)
		c.refuses(spare, consensus.ErrNoState, "backup -stale")
		fails(c.T, spare.Coordinator().Status().Err, consensus.ErrNoState)
		c.finds("s", "majority_lost.*nothing to recover.*backup -stale")
	})
}

func TestLonePeerBesideItsClusterServesNothing(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.found("abc")
		c.count("a", 1)
		c.loseDisk("a")
		time.Sleep(5 * time.Second)
		a := c.open(c.listing("a", "a"))
		c.refuses(a, consensus.ErrOtherCluster, `["b" "c"]`) // from its first moment on
		fails(c.T, a.Ready(c.within(time.Minute)), kv.ErrInvalid)
		c.finds("a", "two_clusters.*that of b and c")
		c.count("b", 2)

		c.kill("b", "c") // for all that it knows, they are only cut off
		time.Sleep(2 * time.Minute)
		c.refuses(a, consensus.ErrOtherCluster)
	})
}

func TestLonePeerWaitsToBeCalled(t *testing.T) {
	withHosts(t, func(c *hosts) {
		began := time.Now()
		c.roll("a", "a")
		if took := time.Since(began); took < 1500*time.Millisecond || took > 2500*time.Millisecond {
			c.Errorf("it serves after %v", took)
		}
	})
}

// The leader lists no host of the other cluster. Only a follower does.
func TestDoubtReachesTheLeader(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.found("abc")
		c.found("def")
		follower := "a"
		if c.up["a"].coord.Status().Leader == "a" {
			follower = "b"
		}
		c.stop(follower)
		c.open(c.listing(follower, "abcd"))
		time.Sleep(5 * time.Second)
		c.refuses(c.up["c"], consensus.ErrOtherCluster)
		c.count("d", 1)
		c.stop(follower)
		c.open(c.options(follower))
		time.Sleep(5 * time.Second)
		c.count("c", 1)
	})
}

func TestStrayHostsStopNoCluster(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.found("abc")
		c.count("a", 1)
		c.kill("a", "b", "c")
		must(c.T, Recover(c.Context(), c.options("a").Dir))
		c.countAlone(c.options("d").Dir, 1)
		c.roll("d", "ade")
		c.open(c.options("b")) // with its old log
		c.roll("a", "a")
		time.Sleep(time.Minute)
		c.count("a", 2)
		c.refuses(c.up["d"], consensus.ErrOtherCluster)
		c.refuses(c.up["b"], consensus.ErrOtherCluster)
	})
}

func TestHostsThatHaveLeftReturnAsEmptyOnes(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.found("abc")
		c.count("a", 1)
		c.roll("abc", "a")
		time.Sleep(3 * time.Second)
		c.kill("c")
		c.stop("cba")
		must(c.T, Standalone(c.Context(), c.options("a").Dir))
		c.start("b", "c", "a")
		c.count("c", 2)
	})
}

func TestUndoneChangeKeepsTheCopies(t *testing.T) {
	testkit.Slow(t)
	for _, copies := range []int{2, 3} {
		withHosts(t, func(c *hosts) {
			c.found("a")
			c.open(c.spare("x", "a"))
			c.open(c.spare("y", "a"))
			must(c.T, c.up["a"].SetCopies(c.Context(), copies))
			time.Sleep(5 * time.Second)
			c.roll("a", "abc")
			time.Sleep(3 * time.Second)
			c.roll("a", "a")
			time.Sleep(15 * time.Second)
			a := c.up["a"]
			if got := a.Node().View().Placement.Copies; got != copies || a.changing() {
				c.Errorf("%d copies have become %d", copies, got)
			}
		})
	}
}

func TestRequestsNameAWrongClusterName(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.found("a")
		o := c.listing("w", "a")
		o.Cluster, o.Dir = "order", ""
		began, w := time.Now(), c.open(o)
		_, err := w.Node().Get(c.Context(), []byte("k"))
		if errors.As(err, new(*kv.MovedError)) || time.Since(began) > time.Second {
			c.Errorf("after %v: %v", time.Since(began), err)
		}
		c.refuses(w, kv.ErrNoOwner, `"orders"`)
	})
}

// A second cluster has the same name and IDs at other addresses, as in two environments. One of its
// hosts gets one wrong address, and then the right one again.
func TestWrongAddressStopsOnlyItsOwnCluster(t *testing.T) {
	testkit.Slow(t)
	for _, peers := range []string{"a", "abc"} {
		withHosts(t, func(c *hosts) {
			c.found(peers)
			first := c.up["a"]
			c.up = map[string]*Host{}
			twin := func(id, a string) {
				o := c.options(id)
				o.Dir, o.Peers = o.Dir+"-twin", []string{"a=" + a, "b=b:2", "c=c:2"}
				c.stop(id)
				c.open(o)
			}
			for _, id := range []string{"a", "b", "c"} {
				twin(id, "a:2")
			}
			c.count("b", 1)
			twin("c", "a:1")
			time.Sleep(5 * time.Second)
			c.refuses(c.up["b"], consensus.ErrOtherCluster)
			must(c.T, first.Node().Set(c.Context(), []byte("k"), nil))
			twin("c", "a:2")
			time.Sleep(5 * time.Second)
			c.count("b", 2)
		})
	}
}

func TestClustersMeetAtASpare(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.found("a")
		must(c.T, c.open(c.spare("x", "a")).Ready(c.within(time.Minute)))
		c.stop("x")
		c.open(c.listing("d", "dex"))
		c.open(c.listing("e", "dex"))
		founder := c.listing("x", "dex")
		founder.Dir += "-founder"
		must(c.T, c.open(founder).Ready(c.within(time.Minute)))
		c.kill("x")
		time.Sleep(10 * time.Second)
		c.open(c.spare("x", "a"))
		time.Sleep(5 * time.Second)
		c.refuses(c.up["d"], consensus.ErrOtherCluster)
		c.count("x", 1)
	})
}

func TestHostThatHasLeftCanBeRecovered(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.found("abc")
		c.roll("abc", "a")
		time.Sleep(3 * time.Second)
		c.stop("cba")
		must(c.T, Recover(c.Context(), c.options("c").Dir))
		h := c.open(c.options("c"))
		time.Sleep(3 * time.Second)
		if s := h.coord.Status(); s.Leader != "c" {
			c.Error(s)
		}
	})
}

func TestWorkerWaitsForItsClusterBesideAStray(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.found("abc")
		o := c.options("w")
		o.Dir = ""
		w := c.open(o)
		c.count("w", 1)
		c.loseDisk("c")
		c.open(c.listing("c", "c"))
		time.Sleep(5 * time.Second)
		c.stop("b")
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			must(c.T, w.refusal())
		}
	})
}
