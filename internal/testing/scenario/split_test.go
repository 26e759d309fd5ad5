//go:build heavy

package scenario

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"sync"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// Time is virtual, so a wait that these writers see is one that the protocol has made.
func TestScenario53SplitUnderLoad(t *testing.T) {
	splitCase(t, "30000 writes a second", func(t *testing.T, r *splitRig) {
		const held = 10 * time.Millisecond
		r.at(0, "split held", func() error { time.Sleep(held); return nil })
		leaving := r.load(lowHalf, 30, time.Millisecond, 0, 1, 2, 3)
		staying := r.load(highHalf, 2, time.Millisecond, 0, 2)
		time.Sleep(20 * time.Millisecond)
		must(t, r.trySplit())
		time.Sleep(20 * time.Millisecond)
		staying.stop()
		leaving.check(t, r.Node(2))
		staying.check(t, r.Node(0))
		must(t, errors.Join(leaving.err, staying.err))
		t.Logf("longest waits: %v leaving, %v staying", leaving.longest, staying.longest)
		if leaving.longest < held/2 || leaving.longest > cluster.DefaultLease/2 ||
			staying.longest > held/2 {
			t.Error("only the shards that leave should wait, and within the budget")
		}
	})
	splitCase(t, "the budget is over", func(t *testing.T, r *splitRig) {
		k := keyIn(lowHalf)
		committed := []byte("{" + string(k) + "}committed")
		must(t, r.Node(0).Set(t.Context(), committed, k))
		r.at(0, "split planned", func() error {
			r.Network.Stall("n1", "n2")
			return r.Node(0).Set(t.Context(), k, k, kv.AckLocal())
		})
		done := make(chan error, 1)
		go func() { done <- r.trySplit() }()
		r.WaitStatus(0, "holding", func(s kv.Status) bool { return s.Held.Equal(lowHalf) })
		began := time.Now()
		if _, err := r.Node(0).Get(t.Context(), committed); err != nil || time.Since(began) > 0 {
			t.Errorf("a read during the hold took %v: %v", time.Since(began), err)
		}
		must(t, r.Node(0).Set(t.Context(), k, k, kv.AckLocal()))
		if time.Since(began) > cluster.DefaultLease/2 || len(r.Node(0).View().Groups) != 1 {
			t.Errorf("a write went on after %v in %v", time.Since(began), r.Node(0).View())
		}
		r.Network.Heal()
		must(t, <-done)
	})
}

func TestScenario54SplitChangesNoKey(t *testing.T) {
	splitCase(t, "reads", func(t *testing.T, r *splitRig) {
		fill(t, r.Node(0), "a", 20, 20)
		var b kv.Batch
		b.Set(keyIn(lowHalf), []byte("low"), kv.TTL(time.Hour))
		b.Set(keyIn(highHalf), []byte("high"), kv.TTL(time.Hour))
		last, err := r.Node(0).Write(t.Context(), &b)
		must(t, err)
		want := dump(t, r.Node(0))
		run, stop := context.WithCancel(t.Context())
		var readers sync.WaitGroup
		for i := range 4 {
			readers.Go(func() {
				for ; run.Err() == nil; time.Sleep(time.Millisecond) {
					looksUp(t, r.Node(i), want, last)
				}
			})
		}
		err = r.trySplit()
		stop()
		readers.Wait()
		must(t, err)
		r.showsAll(want, last)
		r.rest()
		r.showsAll(want, last)
		_, err = r.Node(0).Write(t.Context(), &b)
		mustMatch(t, err, kv.ErrCrossGroup)
		must(t, r.Node(1).Set(t.Context(), keyIn(lowHalf), nil, kv.IfVersion(last)))
		mustMatch(t, r.Node(1).Set(t.Context(), keyIn(lowHalf), nil, kv.IfVersion(last)),
			kv.ErrConflict)
		_, err = r.Node(0).Get(t.Context(), keyIn(lowHalf), kv.LocalOnly())
		if e, ok := errors.AsType[*kv.MovedError](err); !ok || e.NodeID != "n3" {
			t.Errorf("LocalOnly: %v", err)
		}
	})
	splitCase(t, "backups and watches", func(t *testing.T, r *splitRig) {
		from, err := r.Node(0).Position(t.Context(), kv.AllGroups())
		must(t, err)
		fill(t, r.Node(0), "a", 20, 20)
		must(t, r.trySplit())
		fill(t, r.Node(0), "b", 20, 20)
		want := scanned(t, r.Node(0))
		for i := range 4 {
			var file bytes.Buffer
			_, err := r.Node(i).Backup(t.Context(), &file, kv.Version{})
			must(t, err)
			if got, own := restoredKeys(t, &file), r.Node(i).Status().Keys; got != own {
				t.Errorf("the backup of %s has %d keys, want %d", kvtest.ID(i), got, own)
			}
			left := maps.Clone(want)
			for e, err := range r.Node(i).Watch(within(t, time.Minute), nil, from, kv.AllGroups()) {
				if must(t, err); e.Deleted || left[string(e.Key)] == "" {
					t.Fatalf("%s shows a change too many: %+v", kvtest.ID(i), e)
				}
				if delete(left, string(e.Key)); len(left) == 0 {
					break
				}
			}
		}
	})
}

func restoredKeys(t *testing.T, file *bytes.Buffer, opts ...kv.RestoreOption) int64 {
	t.Helper()
	n, err := kv.Open(t.Context(), kv.Options{})
	must(t, err)
	defer n.Close()
	_, err = kv.Restore(t.Context(), n, file, opts...)
	must(t, err)
	return n.Status().Keys
}

func readKinds(last kv.Version) []kv.ReadScanOption {
	return []kv.ReadScanOption{kv.Linearizable(), kv.Stale(time.Nanosecond), kv.AtLeast(last)}
}

func looksUp(t *testing.T, n *kv.Node, want map[string]string, last kv.Version) {
	for k, text := range want {
		for _, kind := range readKinds(last) {
			if it, err := n.Lookup(t.Context(), []byte(k), kind); err != nil ||
				itemText(it) != text {
				t.Errorf("%s, %T of %s: %q, %v", n.Status().ID, kind, k, itemText(it), err)
			}
		}
	}
}

// showsAll checks every kind of read on every node.
func (r *splitRig) showsAll(want map[string]string, last kv.Version) {
	t := r.t
	if sum := r.leader(lowHalf).Status().Keys + r.Node(0).Status().Keys; sum != int64(len(want)) {
		t.Errorf("the primaries have %d keys, want %d", sum, len(want))
	}
	for i := range r.Len() {
		looksUp(t, r.Node(i), want, last)
		for _, kind := range readKinds(last) {
			count, err := r.Node(i).Count(t.Context(), nil, kind)
			if got := scanned(t, r.Node(i), kind); !maps.Equal(got, want) || count != len(want) {
				t.Errorf("%s, %T: %d scanned, %d counted: %v",
					kvtest.ID(i), kind, len(got), count, err)
			}
		}
	}
}

func TestScenario55ShapesOfSplits(t *testing.T) {
	for name, slots := range map[string]cluster.SlotSet{
		"the first shard": cluster.Shard(0).Slots(),
		"the last":        cluster.Shard(255).Slots(),
		"all but one":     cluster.AllSlots().Minus(cluster.Shard(7).Slots()),
	} {
		splitCase(t, name, func(t *testing.T, r *splitRig) {
			for _, k := range [][]byte{keyIn(slots), keyIn(cluster.AllSlots().Minus(slots))} {
				must(t, r.Node(0).Set(t.Context(), k, k))
			}
			want := dump(t, r.Node(0))
			id, err := r.Node(3).Split(t.Context(), slots, []string{"n4"})
			must(t, err)
			if s := r.Node(3).Status(); s.Group != id || !s.CanWrite || s.Slots != slots.Len() {
				t.Errorf("n4 does not serve the slots: %+v", s)
			}
			r.rest()
			if got := scanned(t, r.Node(1)); !maps.Equal(got, want) ||
				len(dump(t, r.Node(3))) != 1 {
				t.Errorf("got %v, want %v, and one of them on n4", got, want)
			}
		})
	}
	splitCase(t, "both halves again at once", func(t *testing.T, r *splitRig) {
		l := r.load(cluster.AllSlots(), 16, 2*time.Millisecond, 0, 1, 2, 3)
		must(t, r.trySplit())
		errs := make(chan error, 2)
		for _, slots := range []cluster.SlotSet{cluster.Slots(0, 4095),
			cluster.Slots(8192, 12287)} {
			p := r.leader(slots)
			go func() {
				_, err := p.Split(t.Context(), slots, []string{p.Status().Replicas[0].ID})
				errs <- err
			}()
		}
		must(t, errors.Join(<-errs, <-errs))
		l.stop()
		r.rest()
		l.check(t, r.Node(0))
		must(t, l.err)
		for i := range 4 {
			must(t, r.Node(i).Join(t.Context(), r.Node(0).Status().GroupName))
			r.WaitState(i, replica.Primary)
		}
	})
}

// The writers never pause, and wait for no replica. What leaves must have all that they wrote.
func TestScenario57WritesJustBeforeTheHold(t *testing.T) {
	splitCase(t, "64 writers", func(t *testing.T, r *splitRig) {
		const each = 20
		keys := keysOf(lowHalf, "k", 64)
		var writers sync.WaitGroup
		r.at(0, "split planned", func() error {
			time.Sleep(100 * time.Millisecond) // the members are ready, so the hold comes at once
			r.Network.Delay("n1", "n3", time.Millisecond)
			r.Network.Delay("n1", "n4", time.Millisecond)
			begun := make(chan struct{}, len(keys)*each)
			for _, k := range keys {
				writers.Go(func() {
					for i := range int64(each) {
						if sum, err := r.Node(0).Add(t.Context(), k, 1, kv.AckLocal()); sum != i+1 {
							t.Errorf("%s is %d, want %d: %v", k, sum, i+1, err)
						}
						begun <- struct{}{}
					}
				})
			}
			<-begun
			return nil
		})
		err := r.trySplit()
		writers.Wait()
		must(t, err)
		for _, k := range keys {
			if sum, err := r.Node(2).Add(t.Context(), k, 0); sum != each {
				t.Errorf("%s is %d, want %d: %v", k, sum, each, err)
			}
		}
	})
}

func TestSplitRefusals(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newSplitRig(t, 4, func(o *kv.Options) { o.MinInSync = 2 })
		for _, slots := range []cluster.SlotSet{{}, cluster.Slots(0, 62), cluster.AllSlots()} {
			_, err := r.Node(1).Split(t.Context(), slots, []string{"n3", "n4"})
			mustMatch(t, err, kv.ErrInvalid)
		}
		for _, to := range [][]string{
			nil, {"n3"}, {"n3", "n3"}, {"n1", "n3"}, {"n3", "n9"}, {"n2", "n3", "n4"},
		} {
			_, err := r.Node(0).Split(t.Context(), lowHalf, to)
			mustMatch(t, err, kv.ErrInvalid)
		}
		for _, step := range []string{"split planned", "split held", "split stopped"} {
			r.at(0, step, func() error { return kv.ErrFull })
			_, err := r.Node(1).Split(t.Context(), lowHalf, []string{"n3", "n4"})
			mustMatch(t, err, kv.ErrFull)
			must(t, r.Node(0).Set(t.Context(), keyIn(lowHalf), nil, kv.LocalOnly()))
			if p := r.Node(0).Status().Splitting; !p.IsZero() {
				t.Errorf("after a fault at %q the plan stays: %v", step, p)
			}
		}
	})
}

func TestSplitTakesUpAPlan(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newSplitRig(t, 4, nil)
		r.rest()
		r.CutCoordinator(3, true) // it does not hear of the plan
		plan := cluster.SplitPlan{Slots: lowHalf, To: []cluster.NodeID{"n3", "n4"}}
		g, _ := r.Coordinator.View().GroupOf("n1")
		_, err := r.Coordinator.Propose(t.Context(), cluster.PlanSplit{On: g.On(), Plan: plan})
		must(t, err)
		r.WaitStatus(0, "planned", func(s kv.Status) bool { return s.Splitting.Equal(plan) })
		_, err = r.Node(0).Split(t.Context(), highHalf, []string{"n2"})
		mustMatch(t, err, kv.ErrBusy)
		_, err = r.Node(0).Split(within(t, time.Second), lowHalf, []string{"n3", "n4"})
		mustMatch(t, err, context.DeadlineExceeded)
		time.Sleep(time.Second)
		r.WaitStatus(0, "planned", func(s kv.Status) bool { return s.Splitting.Equal(plan) })
		r.CutCoordinator(3, false)
		must(t, r.trySplit())
	})
}

// A planner takes a member out of one part, empties it, and gives it to the other.
func TestMemberIsReusedAfterASplit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newSplitRig(t, 4, nil)
		fill(t, r.Node(0), "a", 20, 20)
		must(t, r.trySplit())
		r.rest()
		g, _ := r.Coordinator.View().GroupOf("n2")
		m, _ := g.Member("n2")
		_, err := r.Coordinator.Propose(t.Context(),
			cluster.Leave{On: g.On(), Member: m.MemberID, Copies: 1})
		must(t, err)
		if s := r.WaitState(1, replica.Unassigned); s.Holds != g.ID {
			t.Errorf("it holds %v, want %v", s.Holds, g.ID)
		}
		must(t, r.Node(1).Reset(t.Context()))
		must(t, r.Node(1).Replicate(t.Context(), r.leader(lowHalf).Status().ID))
		same(t, r.Node(1), r.Node(2))
	})
}
