//go:build heavy

package consensus_test

import (
	"context"
	"errors"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/transport"
)

// oldStore returns three closed voters whose logs an earlier release has left at a level.
func oldStore(t *testing.T, level uint32) *group {
	g := newGroup(t, 3, t.TempDir(), nil)
	for _, p := range g.peers {
		must(t, consensus.WriteOldLog(g.dir, p.ID, g.peers, level, oldNode))
	}
	return g
}

var oldNode = announce("old")

// v09 is a voter of v0.9 in a cluster at a level.
func v09(level uint32) consensus.Earlier {
	return consensus.Earlier{Knows: 11, Level: level, Leads: level > 0}
}

func isBelowFloor(err error) bool {
	return errors.Is(err, cluster.ErrFeatureLevel) && errors.Is(err, cluster.ErrInvalid) &&
		strings.Contains(err.Error(), "kvctl level max")
}

func TestOldStoreRisesToTheFloorWithoutASilentVoter(t *testing.T) {
	for _, level := range []uint32{0, 4, 7, 8, 9, 10} {
		synctest.Test(t, func(t *testing.T) {
			g := oldStore(t, level)
			g.network.Isolate("v3")
			for _, c := range []*consensus.Coordinator{g.open("v1"), g.open("v2"), g.open("f")} {
				for v := range c.Watch(within(t, time.Minute)) {
					if v.Version == 0 {
						continue
					}
					if v.Level != feature.Floor || len(v.Nodes) != 1 {
						t.Fatalf("from level %d, the first view is %v", level, v)
					}
					break
				}
			}
			decide(t, g.members["f"], announce("new"))
			if v := g.members["f"].View(); v.Level != feature.Floor {
				t.Errorf("from level %d, the cluster has gone to %d", level, v.Level)
			}
		})
	}
}

func TestOpenBesideEarlierReleases(t *testing.T) {
	for name, c := range map[string]struct {
		earlier consensus.Earlier
		empty   bool
		step    string // of the refusal, if there is one
	}{
		"v0.6": {earlier: consensus.Earlier{}, step: "release by release"},
		"v0.7": {earlier: consensus.Earlier{Knows: 9, Level: 9}, step: "release by release"},
		"v0.8": {earlier: consensus.Earlier{Knows: 10, Level: 10}, step: "release by release to v0.9"},

		"v0.9 at level 10":        {earlier: v09(10), step: "again, run `kvctl level max`"},
		"v0.9 at level 11":        {earlier: v09(11)},
		"v0.9 without a view":     {earlier: v09(0), step: "again, run `kvctl level max`"},
		"empty, v0.6":             {empty: true, step: "release by release"},
		"empty, v0.9 at level 10": {earlier: v09(10), empty: true, step: "again, run `kvctl"},
		"empty, v0.9 at level 11": {earlier: v09(11), empty: true},
		"empty, a new cluster":    {earlier: v09(0), empty: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGroup(t, 3, t.TempDir(), nil)
				if !c.empty {
					g = oldStore(t, 8)
				}
				defer c.earlier.Serve(g.ends["v3"])()
				before, _ := consensus.Inspect(filepath.Join(g.dir, "v1"))
				_, err := g.tryOpen("v1")
				if c.step == "" {
					must(t, err)
					return
				}
				if !isBelowFloor(err) || !strings.Contains(err.Error(), c.step) {
					t.Fatalf("Open returns %v", err)
				}
				after, _ := consensus.Inspect(filepath.Join(g.dir, "v1"))
				if !reflect.DeepEqual(before, after) {
					t.Errorf("the directory held %+v, and now %+v", before, after)
				}
			})
		})
	}
}

// besideFirstFrames is a transport whose dials to v3 end as those of TCP to v0.1 and v0.2 do.
type besideFirstFrames struct{ transport.Transport }

func (b besideFirstFrames) Dial(
	ctx context.Context, to transport.Peer, p transport.Protocol,
) (transport.Stream, error) {
	if to.ID == "v3" {
		return nil, transport.ErrVersion
	}
	return b.Transport.Dial(ctx, to, p)
}

// Such a voter answers, although it can tell nothing.
func TestOpenBesideAVoterWithoutACommonVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, g := range []*group{oldStore(t, 4), newGroup(t, 3, t.TempDir(), nil)} {
			g.opts = func(o *consensus.Options) { o.Transport = besideFirstFrames{o.Transport} }
			if _, err := g.tryOpen("v1"); !isBelowFloor(err) {
				t.Errorf("Open returns %v", err)
			}
			_, err := g.open("f").Propose(within(t, time.Minute), announce("f"))
			if err == nil || !strings.Contains(err.Error(), "upgrade the older") {
				t.Errorf("a coordinator that does not vote gets %v", err)
			}
		}
	})
}

// Two new voters are a majority, and the third has appeared only after they were opened.
func TestLevelStaysWhileAnEarlierVoterAnswers(t *testing.T) {
	for _, earlier := range []consensus.Earlier{{}, {Knows: 11, Level: 8}} {
		synctest.Test(t, func(t *testing.T) {
			g := oldStore(t, 8)
			v1, v2 := g.open("v1"), g.open("v2")
			stop := earlier.Serve(g.ends["v3"])
			time.Sleep(10 * time.Second)
			for id, c := range g.members {
				_, err := c.Propose(within(t, time.Second), announce("new"))
				if !isBelowFloor(err) || !isBelowFloor(c.Explain()) || c.View().Version != 0 ||
					consensus.Decided(c).Level > 8 {
					t.Errorf("%s has the view %v: %v; %v", id, consensus.Decided(c), err, c.Explain())
				}
			}
			stop()
			same(t, 1, v1, v2)
			must(t, v1.Explain())
		})
	}
}

func TestNoViewFromEarlierVotersBelowTheFloor(t *testing.T) {
	for _, earlier := range []consensus.Earlier{{Leads: true, Level: 8}, v09(10)} {
		for _, passive := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				g := newGroup(t, 1, "", func(o *consensus.Options) { o.Passive = passive })
				defer earlier.Serve(g.ends["v1"])()
				c := g.open("f")
				_, err := c.Propose(within(t, time.Minute), announce("f"))
				if !isBelowFloor(err) || c.View().Version != 0 {
					t.Errorf("it has the view %v: %v", c.View(), err)
				}
			})
		}
	}
}

// The voter was down when the level rose.
func TestReturningVoterOfAnOldReleaseIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := oldStore(t, 8)
		same(t, 1, g.open("v1"), g.open("v2"))
		g.opts = func(o *consensus.Options) { consensus.KnowsLevel(o, 8) }
		v3 := g.open("v3")
		time.Sleep(time.Second)
		decide(t, g.members["v1"], announce("new"))
		time.Sleep(20 * time.Second)
		if v := consensus.Decided(v3); len(v.Nodes) > 1 {
			t.Errorf("it gets the log: %v", v)
		}
		_, err := v3.Propose(within(t, time.Minute), announce("v3"))
		if !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), "too old") {
			t.Errorf("its node is announced: %v", err)
		}
		g.shut("v3")
		g.opts = nil
		v3 = g.open("v3")
		g.until(5*time.Second, "the new release gets the log", func() bool {
			return len(consensus.Decided(v3).Nodes) == 2
		})
	})
}

// Up to v0.6, requests name no level.
func TestNodeOfAnOldReleaseIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, "", func(o *consensus.Options) { consensus.KnowsLevel(o, feature.Floor) })
		decide(t, g.open("v1"), announce("a"))
		g.ends["n"] = g.network.Node("n")
		err := consensus.ProposeUnnamed(t.Context(), g.ends["n"], g.peers[0], announce("n"))
		if !errors.Is(err, cluster.ErrInvalid) ||
			!strings.Contains(err.Error(), "start the release of the other hosts") {
			t.Errorf("got %v", err)
		}
	})
}
