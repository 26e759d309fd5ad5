//go:build heavy

package kvbalance_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/hessonite/kv/internal/kvbalance"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

func founded(t *testing.T, spread bool) *fleet {
	f := newFleet(t, cluster.Placement{Copies: 3, Spread: spread, Floor: 4 << 10})
	f.start(0, 1, 2)
	f.rest()
	return f
}

func bubble(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { kvtest.Bubble(t, f) })
}

func TestRunFounds(t *testing.T) {
	testkit.Slow(t)
	for _, i := range []int{0, 1, 2, 3} {
		spread, late := i&1 != 0, i&2 != 0
		bubble(t, fmt.Sprintf("spread=%t,late=%t", spread, late), func(t *testing.T) {
			f, began := newFleet(t, cluster.Placement{Copies: 3, Spread: spread}), time.Now()
			if f.start(0, 2); !late {
				f.start(1)
			}
			f.until("all slots are served", func(v cluster.View) bool {
				return v.Unowned().IsEmpty() && !slices.ContainsFunc(v.GroupIDs(),
					func(id cluster.GroupID) bool { return len(v.Groups[id].InSync()) < 2 })
			})
			if tc.Fill(t, f.front(), "k", 20, 10); time.Since(began) > 3*time.Second {
				t.Errorf("served after %v of virtual time", time.Since(began))
			}
			if late {
				time.Sleep(3 * time.Second)
				f.start(1)
			}
			v, want := f.rest(), 1+2*(i&1)
			var primaries []cluster.MemberID
			for _, g := range v.Groups {
				primaries = append(primaries, g.Primary)
			}
			if len(v.Groups) != want || CountHosts(primaries) != want || v.Placement != f.placement {
				t.Fatal(v)
			}
		})
	}
}

func TestRunRefusesBadOptions(t *testing.T) {
	c := cluster.NewMemory()
	defer c.Close()
	for i, spoil := range []func(*Options){
		func(o *Options) { o.ID = "a#2" },
		func(o *Options) { o.Name = "" },
		func(o *Options) { o.Zone = "\xff" },
		func(o *Options) { o.Coordinator = nil },
		func(o *Options) { o.GoneAfter = -1 },
		func(o *Options) { o.Placement.Copies = 0 },
	} {
		o := Options{ID: "a", Name: "n", Coordinator: c, Placement: SpreadOfThree()}
		if spoil(&o); !errors.Is(Run(t.Context(), &machine{}, o), kv.ErrInvalid) {
			t.Errorf("case %d is accepted", i)
		}
	}
}

// even waits for the plan to end, and fails unless the first n hosts then lead their shares.
func (f *fleet) even(from, n int) {
	f.t.Helper()
	v := f.rest()
	var nodes []*kv.Node
	for i := range n {
		nodes = append(nodes, f.machines[i].Load().Nodes()...)
	}
	sizes := Measure(nodes, 0).Sizes
	led, held := Unevenness(v, &sizes, n)
	all := BytesOf(cluster.Group{Slots: cluster.AllSlots()}, &sizes)
	f.t.Logf("%d to %d hosts: %d groups, led ±%.0f %%, held ±%.0f %%, copied %.2f, minimum %.2f",
		from, n, len(v.Groups), 100*led, 100*held, float64(f.copied.Swap(0))/float64(all),
		Minimum(from, n)*float64(f.placement.Copies)/3)
	if led > 0.25 {
		f.t.Errorf("uneven:\n%v", v)
	}
}

// midMove waits until a copy is being made, and returns the host that pick names, unless that is 0.
func (f *fleet) midMove(pick func(cluster.Group, cluster.Member) cluster.NodeID) int {
	f.t.Helper()
	for v := range f.Coordinator.Watch(tc.Within(f.t, time.Minute)) {
		for _, g := range v.Groups {
			for _, m := range g.Members {
				if host := pick(g, m).Host(); IsNew(m) && host > HostName(0) {
					return int(host[2] - '0')
				}
			}
		}
	}
	f.t.Fatalf("nothing moves:\n%v", f.Coordinator.View())
	return 0
}

func target(_ cluster.Group, m cluster.Member) cluster.NodeID { return m.Node }

func TestScenario64OneHostComes(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		f := newFleet(t, cluster.Placement{Copies: 2, Spread: true, Floor: 4 << 10})
		f.start(0, 1, 2)
		f.rest()
		verify := f.load(300)
		f.start(3)
		killed := f.midMove(target) // mostly the new host, but a move may also go to another one
		f.kill(killed)
		time.Sleep(2 * time.Second)
		f.start(killed)
		f.even(3, 4)
		verify()
	})
}

func TestScenario65HostCannotTakeTheCopy(t *testing.T) {
	testkit.Slow(t)
	cannotTake(t, "memory", "h03")
	cannotTake(t, "disk", "planned fault")
	cannotTake(t, "room", "")
}

// cannotTake drains a host while the only other place has a fault, which it tells by text.
func cannotTake(t *testing.T, fault, text string) {
	bubble(t, fault, func(t *testing.T) {
		f := founded(t, false)
		verify := f.load(300)
		var copying atomic.Bool
		m := f.startWith(3, func(o *kv.Options) {
			switch fault {
			case "memory":
				o.Dir, o.MaxMemory = "", 100<<10
			case "disk":
				tc.SetStep(o, func(string) error {
					return errors.Join(kv.ErrStorage, tc.ErrPlanned)
				})
			default:
				tc.SetStep(o, func(string) error { copying.Store(true); return tc.ErrPlanned })
			}
		})
		f.drain(1)
		f.until("the plan says why not", func(v cluster.View) bool {
			m.full.Store(fault == "room" && copying.Load())
			steps, _ := f.plan(0)
			return Says(steps, "no host can take") && strings.Contains(v.Hosts["h03"].Trouble, text)
		})
		f.start(4)
		if _, member := f.rest().GroupOf("h04"); !member {
			t.Fatal(f.Coordinator.View())
		}
		verify()
	})
}

func TestScenario65HostReturnsTooLate(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		onDisk := func(o *kv.Options) { o.Dir = dir }
		f, ctx := newFleet(t, cluster.Placement{Copies: 3}), tc.Within(t, time.Hour)
		f.start(0, 2, 3)
		f.startWith(1, onDisk)
		f.rest()
		tc.Fill(t, f.front(), "k", 10, 10)
		f.kill(1)
		died := time.Now()
		f.until("a new copy", func(v cluster.View) bool { return Needed(v, "h03") })
		if time.Since(died) < goneAfter {
			t.Errorf("replaced after %v", time.Since(died))
		}
		if v := f.rest(); strings.Contains(v.String(), "h01") {
			t.Fatal(v)
		}
		tc.Must(t, f.front().Delete(ctx, tc.Key("k", 0)))
		n := f.startWith(1, onDisk).node("h01")
		if _, err := n.Get(ctx, tc.Key("k", 0), kv.Stale(time.Hour)); !errors.Is(err,
			kv.ErrNotFound) {
			t.Errorf("a deleted key: %v", err)
		}
		f.until("it is emptied", func(cluster.View) bool { return n.Status().Keys == 0 })
	})
}

func TestHostThatComesAndGoesGetsNoLoad(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		f := founded(t, true)
		f.load(500)
		needed := func(v cluster.View) bool { return Needed(v, "h03") }
		for range 2 {
			f.start(3)
			f.until("it gets a copy", needed)
			f.rest()
			f.kill(3)
			f.until("it is replaced", func(v cluster.View) bool { return !needed(v) })
			time.Sleep(3 * time.Second) // until all hosts count it as gone, not only the first
		}
		back := time.Now()
		f.start(3)
		if f.until("it gets a copy again", needed); time.Since(back) < time.Minute {
			t.Errorf("it got a copy after %v", time.Since(back))
		}
	})
}

func TestRunKeepsDataOfAnUnknownGroup(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		n, err := kv.Open(t.Context(), kv.Options{ID: "h01", Dir: dir})
		tc.Must(t, err)
		tc.Fill(t, n, "k", 10, 10)
		tc.Must(t, n.Close())
		f := newFleet(t, cluster.Placement{Copies: 3})
		m := f.startWith(1, func(o *kv.Options) {
			if o.ID == "h01" {
				o.Dir = dir
			}
		})
		f.until("it does not found", func(cluster.View) bool {
			_, err := f.plan(1)
			return errors.Is(err, kv.ErrInvalid)
		})
		f.start(0, 2)
		f.until("another node takes the copy", func(v cluster.View) bool {
			g, _ := v.GroupOf("h01#2")
			steps, _ := f.plan(0)
			return len(g.InSync()) == 3 && len(steps) == 1 && Says(steps, "kept for an operator")
		})
		if keys := m.node("h01").Status().Keys; keys != 10 {
			t.Errorf("%d keys are left", keys)
		}
	})
}
