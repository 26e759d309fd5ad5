//go:build heavy

package kvbalance

import (
	"flag"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var seeds = flag.Uint64("seeds", 25, "the number of random histories that Plan is tested with")

func spread() cluster.Placement { return cluster.Placement{Copies: 3, Spread: true} }

func says(steps []Step, text string) bool {
	return slices.ContainsFunc(steps, func(s Step) bool {
		return strings.Contains(s.String(), text)
	})
}

// minimum is what three even copies make it necessary to copy, in units of all data.
func minimum(from, to int) float64 { return 3 - 3*float64(min(from, to))/float64(max(from, to)) }

func TestPlanGrowsAndShrinks(t *testing.T) {
	testkit.Slow(t)
	for _, counts := range [][]int{{4, 5, 3}, {6, 12}, {4, 5, 6, 7, 8, 9, 10}, {50}} {
		w, have := newWorld(t, 1, 3, 0, spread()), 3
		for _, n := range counts {
			for i := min(have, n); i < max(have, n); i++ {
				if w.add(i); i >= n {
					w.drain(i)
				}
			}
			w.copied = 0
			w.rests()
			led, held := unevenness(w.v, &w.sizes, n)
			t.Logf("%d to %d hosts: %d groups, led ±%.0f %%, held ±%.0f %%, copied %.2f, minimum %.2f",
				have, n, len(w.v.Groups), 100*led, 100*held, float64(w.copied)/(8<<30),
				minimum(have, n))
			if led > 0.25 || held > 0.25 || len(w.v.Groups) > 3*max(have, n) {
				t.Errorf("uneven, or too many groups")
			}
			have = n
		}
	}
}

func TestPlanUnderRandomEvents(t *testing.T) {
	testkit.Slow(t)
	for seed := range *seeds {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			n := []int{1, 2, 3, 4, 5, 7, 9}[seed%7]
			if seed%50 == 49 || seed == 5 {
				n = 50
			}
			p := cluster.Placement{Copies: 3 - int(seed%11%3), Spread: seed%5 != 0}
			w := newWorld(t, seed, min(n, 3), int(seed%13%5), p)
			for s := range w.sizes {
				w.sizes[s] = int64(w.rand.ExpFloat64() * float64(int(32<<20)>>(seed%3*3)))
			}
			if seed%4 == 1 {
				w.preferred = "z1"
			}
			for range 30 {
				w.disturb(w.rand.IntN(n))
				if seed%3 == 1 {
					w.sicken(w.rand.IntN(n))
				}
				for i := w.rand.IntN(20); i > 0 && w.step(); i-- {
				}
			}
			if a, b := w.plan(), w.plan(); !reflect.DeepEqual(a, b) {
				t.Fatalf("two plans for the same: %v and %v", a, b)
			}
			w.settle()
			w.place(func(p *cluster.Placement) { p.Paused = false })
			for i := range n {
				w.add(i)
				w.cure(i)
			}
			w.rests()
		})
	}
}

func (w *world) disturb(i int) {
	switch event := w.rand.IntN(14); event {
	case 0, 1, 2:
		w.set(i, []func(*Host){away, gone, full}[event])
	case 3:
		w.drain(i)
	case 4:
		w.sizes[w.rand.IntN(cluster.NumShards)] = w.rand.Int64N(1 << 29)
	case 5:
		w.place(func(p *cluster.Placement) {
			p.Copies, p.Paused = 1+w.rand.IntN(3), w.rand.IntN(4) == 0
		})
	default:
		w.add(i)
	}
}

func TestPlanSplitsNothingInVain(t *testing.T) {
	var small Sizes
	for s := range small {
		small[s] = 300 << 10
	}
	for what, sizes := range map[string]Sizes{"empty": {}, "one shard": {7: 1 << 40},
		"floor": small} {
		w := newWorld(t, 1, 3, 0, spread())
		w.sizes = sizes
		for i := range 10 {
			w.add(i)
		}
		if w.rests(); len(w.v.Groups) != 3 || w.copied > 0 && what == "one shard" {
			t.Errorf("%s: %d groups, %d bytes copied", what, len(w.v.Groups), w.copied)
		}
	}
}

func TestPlanWithdrawsASplitThatNoLongerHelps(t *testing.T) {
	w := newWorld(t, 1, 3, 0, spread())
	even := w.sizes
	clear(w.sizes[cluster.NumShards/3:])
	for w.copied == 0 && w.step() {
	}
	w.sizes = even
	if w.rests(); w.copied == 0 || len(w.v.Groups) != 3 {
		t.Fatal(w.copied, w.v)
	}
}

func TestPlanRollingRestartCopiesNothing(t *testing.T) {
	for _, p := range []cluster.Placement{{Copies: 3}, spread()} {
		for n := 3; n <= 7; n++ {
			w := newWorld(t, uint64(n), 3, 0, p)
			for i := range n {
				w.add(i)
				w.rests()
			}
			w.copied, w.taken = 0, 0
			for i := range n {
				w.set(i, away)
				w.settle()
				w.add(i)
				w.rests()
			}
			if w.copied > 0 || !p.Spread && w.taken > 0 {
				t.Errorf("%d hosts, %+v: %d steps, %d bytes copied", n, p, w.taken, w.copied)
			}
		}
	}
}

func TestPlanPrefersPeers(t *testing.T) {
	w := newWorld(t, 1, 2, 0, cluster.Placement{Copies: 3})
	w.add(2)
	w.set(3, func(h *Host) { h.Peer, h.Away = true, true })
	if waits := w.settle(); !says(waits, "may yet come") {
		t.Fatal(waits)
	}
	w.add(3)
	w.rests()
	if _, member := w.v.GroupOf("h03"); !member {
		t.Fatal(w.v)
	}
}

func TestPlanSaysWhatHasNowhereToGo(t *testing.T) {
	w := newWorld(t, 1, 3, 3, cluster.Placement{Copies: 3})
	w.add(3) // in the zone of host 0
	w.drain(0)
	w.drain(1)
	w.set(3, full)
	if plan := w.plan(); !says(plan, `"h01" is drained; nowhere to go`) {
		t.Fatal(plan)
	}
	w.add(3)
	waits := w.settle()
	if _, member := w.v.GroupOf("h00"); member || len(waits) != 1 || waits[0].Host != "h01" {
		t.Fatalf("%v\n%v", waits, w.v)
	}
}

func TestPlanKeepsDataThatMayBeNeeded(t *testing.T) {
	w := newWorld(t, 1, 3, 0, spread())
	w.add(3)
	holds := w.hosts["h03"].Holds
	holds["h03"] = cluster.NewGroupID()
	if waits := w.settle(); len(holds) != 1 || !says(waits, "kept for an operator") {
		t.Fatal(waits)
	}
	// Data from before a split is needed while the other part lacks a copy.
	for _, g := range w.v.Groups {
		if !g.Birth.IsZero() {
			holds["h03"] = g.Birth.From[0]
			before := w.plan()
			w.apply(cluster.Shrink{On: g.On(), By: g.Primary, Member: g.Members[0].MemberID})
			if !says(before, "empty") || says(w.plan(), "empty") {
				t.Fatal(before, w.plan())
			}
			return
		}
	}
	t.Fatal("nothing has split")
}

func TestPlanPausesAndPaces(t *testing.T) {
	w := newWorld(t, 1, 3, 0, spread())
	for i := range 8 {
		w.add(i)
	}
	for w.copied == 0 && w.step() {
	}
	w.place(func(p *cluster.Placement) { p.Paused = true })
	w.copied = 0
	if waits := w.settle(); w.copied > 0 || !says(waits, "paused") {
		t.Fatal(w.copied, waits)
	}
	w.place(func(p *cluster.Placement) { p.Paused = false })
	w.rests()
	for i := range 5 {
		w.drain(i)
	}
	for w.step() {
		busy := map[string]bool{}
		for _, g := range w.v.Groups {
			for _, id := range g.Move.To {
				m, _ := g.Member(id)
				if in, out := "to "+id.Host(), "from "+g.Primary.Node.Host(); !m.InSync {
					if busy[in] || busy[out] {
						t.Fatalf("two copies %s or %s:\n%v", in, out, w.v)
					}
					busy[in], busy[out] = true, true
				}
			}
		}
	}
}

func TestPlanForgetsAHostThatIsGone(t *testing.T) {
	w := newWorld(t, 1, 5, 0, spread())
	w.set(0, gone)
	if w.rests(); strings.Contains(w.v.String(), "h00") {
		t.Fatal(w.v)
	}
}

// fullWorld has one group that fills the limit of its three hosts, and a spare.
func fullWorld(t *testing.T, spareLimit int64) *world {
	w := newWorld(t, 1, 3, 0, cluster.Placement{Copies: 3})
	w.add(3)
	for i := range 3 {
		w.set(i, func(h *Host) { h.Room, h.Limit, h.Sizes = 8<<30, 8<<30, w.sizes })
	}
	w.set(3, func(h *Host) { h.Room, h.Limit = spareLimit, spareLimit })
	w.set(2, gone)
	return w
}

func TestPlanCopiesAFullGroup(t *testing.T) {
	if steps := fullWorld(t, 8<<30).settle(); says(steps, "nowhere to go") {
		t.Errorf("a spare with the same limit: %v", steps)
	}
	w := fullWorld(t, 7<<30)
	if steps := w.settle(); !says(steps, "no host can take") {
		t.Errorf("a smaller spare: %v", steps)
	}
	for i := range 2 {
		w.set(i, func(h *Host) { h.Limit = 7 << 30 })
	}
	if steps := w.settle(); !says(steps, "no host can take") {
		t.Errorf("a limit that was lowered below the data: %v", steps)
	}
}

// A sync of a full group does not fit beside older data of the group.
func TestPlanCopiesAFullGroupToAnEmptyNode(t *testing.T) {
	w := fullWorld(t, 8<<30)
	id := w.v.GroupIDs()[0]
	w.set(3, func(h *Host) { h.Holds["h03"] = id })
	w.settle()
	if got := memberOn(w.v.Groups[id], "h03"); got != "h03#2" || len(w.hosts["h03"].Holds) > 0 {
		t.Errorf("the copy is on %q, and the host keeps %v", got, w.hosts["h03"].Holds)
	}
}

// The group has shrunk, so only the report tells that the old data leaves no room for a sync.
func TestPlanAvoidsACrampedNode(t *testing.T) {
	w := fullWorld(t, 64<<30)
	id := w.v.GroupIDs()[0]
	w.set(3, func(h *Host) { h.Holds["h03"], h.Cramped = id, []cluster.NodeID{"h03"} })
	w.settle()
	if got := memberOn(w.v.Groups[id], "h03"); got != "h03#2" {
		t.Errorf("the copy is on %q", got)
	}
}
