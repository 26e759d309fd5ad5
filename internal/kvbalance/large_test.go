//go:build heavy && !race

// With the race detector these tests would take minutes.

package kvbalance_test

import (
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

func TestRunGrowsAndShrinks(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		f := founded(t, true)
		verify := f.load(1000)
		f.start(3)
		f.even(3, 4)
		f.start(4)
		f.even(4, 5)
		f.drain(3, 4)
		f.even(5, 3)
		verify()
		f.until("empty nodes are retired", func(v cluster.View) bool {
			return len(v.Nodes) == 3*len(v.Groups)+2
		})
	})
}

func source(g cluster.Group, _ cluster.Member) cluster.NodeID { return g.Primary.Node }
func leaver(g cluster.Group, _ cluster.Member) cluster.NodeID { return g.Move.From }

func TestScenario64HostsComeAndGo(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		f := founded(t, true)
		verify := f.load(1000)
		reboot := func(i int) {
			f.kill(i)
			time.Sleep(goneAfter / 2)
			f.start(i)
		}
		f.start(3)
		reboot(f.midMove(target))
		f.even(3, 4)
		hosts := []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}[:testkit.BySize(6, 6, 10)]
		f.start(hosts[4:]...)
		reboot(f.midMove(source))
		f.even(4, len(hosts))
		f.drain(hosts[3:]...)
		f.kill(f.midMove(leaver))
		f.even(len(hosts), 3)
		verify()
	})
}

func TestScenario65CopyStalls(t *testing.T) {
	testkit.Slow(t)
	cannotTake(t, "stall", "not advanced")
}
