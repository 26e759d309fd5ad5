//go:build heavy

package kvhost

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// listing returns the options of a host with these peers. Each letter is a host.
func (c *hosts) listing(id, peers string) Options {
	o := c.options(id)
	o.Peers = nil
	for p := range strings.SplitSeq(peers, "") {
		o.Peers = append(o.Peers, p+"="+p+":1")
	}
	return o
}

// roll starts or restarts hosts in turn, and waits until each is ready.
func (c *hosts) roll(ids, peers string) {
	c.Helper()
	for id := range strings.SplitSeq(ids, "") {
		c.stop(id)
		must(c.T, c.open(c.listing(id, peers)).Ready(c.within(time.Minute)))
	}
}

// found starts the peers of a new cluster.
func (c *hosts) found(peers string) {
	c.Helper()
	for id := range strings.SplitSeq(peers, "") {
		c.open(c.listing(id, peers))
	}
	for _, h := range c.up {
		must(c.T, h.Ready(c.within(time.Minute)))
	}
	c.settle(peers[:1])
}

func (c *hosts) stop(ids string) {
	c.Helper()
	for id := range strings.SplitSeq(ids, "") {
		if h := c.up[id]; h != nil {
			must(c.T, h.Close())
			delete(c.up, id)
		}
	}
}

// follows waits until the cluster goes by these peers, and no other host is left in it.
func (c *hosts) follows(peers string, copies, minInSync int) {
	c.Helper()
	c.until("the cluster follows "+peers, func() bool {
		for id := range strings.SplitSeq(peers, "") {
			h := c.up[id]
			v := h.Node().View()
			if h.unready() != nil || h.changing() || h.minInSync() != minInSync ||
				v.Placement.Copies != copies || !h.hasAllCopies(v) || len(v.Hosts) != len(peers) {
				return false
			}
		}
		return c.voters(peers[:1]) == peers
	})
}

// The only peer restarts before the new ones exist, and their copies take long.
func TestOnePeerBecomesThree(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Node.SyncBytesPerSecond = 64 << 10 }
		c.found("a")
		c.fill("a")
		c.roll("a", "abc")
		a := c.up["a"]
		c.count("a", 1)
		c.open(c.listing("b", "abc"))
		c.open(c.listing("c", "abc"))
		c.until("the data is being copied", func() bool { return len(a.Status().Moves) > 0 })
		began := time.Now()
		if c.count("a", 2); time.Since(began) > time.Second {
			c.Errorf("a write has waited for %v", time.Since(began))
		}
		c.follows("abc", 3, 2)
		c.checkEntries("c")
		if got := a.Node().Status(); !got.CanWrite {
			c.Fatal(got)
		}
		must(c.T, c.up["b"].Node().Close()) // their votes stay
		must(c.T, c.up["c"].Node().Close())
		fails(c.T, a.Node().Set(c.within(time.Minute), []byte("k"), nil), kv.ErrNotEnoughReplicas)
	})
}

// Hosts restart in any order. Those that leave stop as soon as the last one is ready, and come back
// with their old directories.
func TestPeersComeAndGo(t *testing.T) {
	testkit.Slow(t)
	steps := []string{"b", "abc", "abcde", "cde", "abcde", "d"}[:testkit.BySize(1, 1, 6)]
	for round := range testkit.BySize(1, 1, 10) {
		seed := testseed.For(t) + uint64(round)
		t.Log("seed", seed)
		rnd := rand.New(rand.NewPCG(seed, 0))
		withHosts(t, func(c *hosts) {
			c.adjust = func(o *Options) { o.Spread = round%2 == 1 }
			c.found("abc")
			was, count := "abc", int64(0)
			for _, peers := range steps {
				all := []byte(was + peers)
				slices.Sort(all)
				all = slices.Compact(all)
				rnd.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
				c.Logf("%s restart with %s", all, peers)
				for _, id := range all {
					c.roll(string(id), peers)
					count++
					c.count(string(id), count)
				}
				for _, id := range all {
					if !strings.Contains(peers, string(id)) {
						c.stop(string(id))
					}
				}
				if len(peers) == 1 {
					c.follows(peers, 1, 0)
				} else {
					c.follows(peers, 3, 2)
				}
				was = peers
			}
		})
	}
}

// As a StatefulSet does it: the last two stop first, and never learn of the change.
func TestOldVolumesGetVotes(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.found("abc") // so that the two that stop hold no copies
		c.roll("deabc", "abcde")
		c.stop("de")
		c.roll("cba", "abc")
		if got := c.voters("a"); got != "abc" {
			c.Fatalf("%s vote", got)
		}
		c.roll("dcba", "abcde")
		c.until("d votes", func() bool { return c.voters("a") == "abcd" })
		time.Sleep(3 * time.Second) // the others have done all that they can without e
		c.roll("e", "abcde")
		c.follows("abcde", 3, 2)
	})
}

func TestRemovedPeerStaysRemoved(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.found("abc")
		must(c.T, c.up["a"].Coordinator().RemoveVoter(c.within(time.Minute), "c"))
		time.Sleep(10 * time.Second)
		if got := c.voters("a"); got != "ab" {
			c.Errorf("%s vote", got)
		}
	})
}

// A host that is started with an old list leads the voters and the group, and takes nothing away.
func TestOldListTakesNothingAway(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.found("a")
		c.roll("bca", "abc")
		c.follows("abc", 3, 2)
		c.roll("a", "a")
		a := c.up["a"]
		c.until("a leads", func() bool {
			if leader := a.coord.Status().Leader; leader != "a" && leader != "" {
				c.roll(leader, "abc")
			}
			return a.coord.Status().Leader == "a"
		})
		if primary, _, _ := c.roles(); primary != "a" {
			must(c.T, c.up[primary].Node().HandOver(c.within(time.Minute), "a"))
		}
		time.Sleep(5 * time.Second)
		c.heldBy("abc")
		if got := c.voters("a"); got != "abc" || a.minInSync() != 2 {
			c.Errorf("%s vote, and a write needs %d", got, a.minInSync())
		}
		if next := a.planSummary().Next; !strings.Contains(next, `["b" "c"] have other Peers`) {
			c.Errorf("the report says %q", next)
		}
		if next := c.up["b"].openChange(); !strings.Contains(next, `["a"] have other Peers`) {
			c.Errorf("a host that has not restarted says %q", next)
		}

		c.stop("bc")
		time.Sleep(3 * time.Second)
		fails(c.T, a.Ready(c.within(time.Second)), kv.ErrNoQuorum, "start them with the new Peers")
	})
}

// A host without a vote is made the only peer. The rule is to keep an old one.
func TestListWithoutAnOldPeer(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.found("ab")
		spare := c.listing("d", "ab")
		spare.Advertise = "d:1"
		must(c.T, c.open(spare).Ready(c.within(time.Minute)))
		c.stop("d")
		c.roll("ab", "d")
		time.Sleep(10 * time.Second)
		if got := c.voters("a"); got != "ab" {
			c.Errorf("%q vote", got)
		}
		h, err := c.try(c.Context(), c.listing("d", "d"))
		if err == nil {
			defer h.Close()
			c.Log("ready:", h.Ready(c.within(time.Minute)))
		}
		fails(c.T, err, kv.ErrInvalid, "keep one of them")
	})
}

func TestCopiesThatWereSetStay(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Copies = 2 }
		c.found("ab")
		c.roll("b", "a")
		c.stop("a")
		a := c.open(c.listing("a", "a"))
		fails(c.T, a.Ready(c.within(5*time.Second)), kv.ErrRecovering, "`kvctl copies 1`")
		c.heldBy("ab")
		must(c.T, a.SetCopies(c.Context(), 1))
		must(c.T, a.Ready(c.within(time.Minute)))
		c.heldBy("a")
	})
}

// Nothing tells the new peers that the old one has data, so they have to wait for it.
func TestNewPeersWaitForTheOldOne(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.found("a")
		c.count("a", 1)
		c.stop("a")
		c.open(c.options("b"))
		fails(c.T, c.open(c.options("c")).Ready(c.within(15*time.Second)), kv.ErrNoQuorum, "a:1")
		c.open(c.options("a"))
		c.follows("abc", 3, 2)
		c.count("b", 2)
	})
}
