package consensus_test

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster/consensus"
)

// Without Readmit, the survivor returns before the first election of a second cluster.
func TestSurvivorStaysOutWithoutReadmit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := lag(t)
		g.lose("v1")
		g.lose("v2")
		v1, v2 := g.open("v1"), g.open("v2")
		g.until(time.Minute, "they found", func() bool {
			return v1.Status().Last > 0 && v2.Status().Last > 0
		})
		g.network.Partition("v1", "v2")
		v3 := g.open("v3")
		was, _ := consensus.Entries(v3)
		time.Sleep(5 * time.Second)
		if v1.Generation() == v3.Generation() {
			t.Errorf("a first voter follows the survivor: %v", v1.Status())
		}
		g.network.Heal()
		decide(t, v1, announce("new"))
		time.Sleep(time.Second)
		if now, _ := consensus.Entries(v3); !maps.Equal(was, now) {
			t.Errorf("the survivor's log has changed: %v", v3.Status())
		}
	})
}

// The survivor died before it applied its log, so it cannot tell its generation.
func TestSurvivorWithoutAGenerationStaysOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := lag(t)
		must(t, consensus.ForgetGeneration(filepath.Join(g.dir, "v3")))
		g.lose("v1")
		g.lose("v2")
		g.open("v1")
		decide(t, g.open("v2"), announce("new"))
		v3 := g.open("v3")
		was, _ := consensus.Entries(v3)
		time.Sleep(5 * time.Second)
		if now, decided := consensus.Entries(v3); !maps.Equal(was, now) || decided > 0 {
			t.Errorf("the survivor has joined the second cluster: %v", v3.Status())
		}
	})
}

// v3 bootstrapped with v1 alone, and died at once. Without Readmit, only v1 can tell it that v2 is
// of the same cluster.
func TestFounderFollowsALeaderThatItNeverMet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), nil)
		must(t, consensus.Bootstrapped(g.dir, "v3", g.peers))
		g.open("v1")
		decide(t, g.open("v2"), announce("a"))
		must(t, consensus.BootstrappedWith(filepath.Join(g.dir, "v3"), "v3", g.members["v1"]))
		for g.leaderOf(t) != "v2" {
			g.shut("v1")
			g.open("v1")
		}
		v3 := g.open("v3")
		g.until(10*time.Second, "v3 has the log", func() bool {
			return len(consensus.Decided(v3).Nodes) == 1
		})
	})
}

// After Recover, a voter comes back under its ID with an empty disk.
func TestEmptiedFounderIsAddedAfterRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := lag(t)
		g.lose("v1")
		g.recover("v2")
		v2 := g.open("v2")
		g.leaderOf(t)
		v1 := g.open("v1")
		must(t, v2.AddVoter(within(t, time.Minute), g.peers[0]))
		decide(t, v1, announce("c"))
		same(t, 3, v1, v2)
	})
}

// A first voter dies before it learns the generation. When it returns, only a voter with which it
// bootstrapped can tell it that the others are of its own cluster.
func TestFounderSaysWhyItWaitsForItsCompanion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), nil)
		must(t, consensus.Bootstrapped(g.dir, "v3", g.peers))
		g.open("v1")
		decide(t, g.open("v2"), announce("a"))
		must(t, consensus.BootstrappedWith(filepath.Join(g.dir, "v3"), "v3", g.members["v1"]))
		g.kill("v1")
		v3 := g.open("v3")
		time.Sleep(5 * time.Second)
		if err := v3.Explain(); !strings.Contains(fmt.Sprint(err), `cannot tell whether "v2"`) {
			t.Errorf("it explains: %v", err)
		}
		g.open("v1")
		g.until(10*time.Second, "it has the log", func() bool {
			return consensus.Decided(v3).Nodes["a"].ID != ""
		})
	})
}
