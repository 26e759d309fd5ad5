package rig

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kvbalance"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

const (
	// restLimit is for each step of Rest. After a host was starved, the planner waits for a minute.
	restLimit = 2 * time.Minute
	cutEvery  = 2 * time.Second
)

// Rest ends all faults, and checks that the cluster gets well. In the end all hosts are ready,
// every group has all its copies in sync, the planner has nothing left to do, and a drained host
// is empty. Clients may go on meanwhile. No operator helps.
func (f *Fleet) Rest() {
	f.sim.Schedule.Finish()
	f.operators.Wait()
	f.Grow()
	f.sim.Trace.Add("all faults have ended")
	f.await(restLimit, func(ctx context.Context) error {
		err := f.Host(0).Resume(ctx)
		if err == nil && f.drained >= 0 {
			err = f.Host(0).Drain(ctx, kvtest.ID(f.drained))
		}
		return err
	})
	f.Settle()
}

// EndArchive checks that the archive gets a new cut, if the plan has one, and then ends it. After a
// cut that the faults have held up, the archive rests 20 times as long as that cut took.
func (f *Fleet) EndArchive() {
	since := time.Now()
	if f.archive != nil {
		f.await(restLimit+20*since.Sub(f.opened),
			func(ctx context.Context) error { return f.fetchCut(ctx, since) })
		f.endCuts()
	}
}

// Settle waits until the cluster is whole and the planner has nothing left to do.
func (f *Fleet) Settle() {
	f.await(restLimit, func(context.Context) error { return f.whole() })
	f.sim.Trace.Add("all is well")
}

// await waits until check finds nothing amiss.
func (f *Fleet) await(limit time.Duration, check func(context.Context) error) {
	last := ""
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), 2*lease)
		err := check(ctx)
		cancel()
		if err == nil {
			return
		}
		if err.Error() != last {
			last = err.Error()
			f.sim.Trace.Add("not well yet: %s", last)
		}
		if time.Since(began) > limit {
			for i := range f.Len() {
				f.sim.Trace.Add("%s: %+v\n%+v", kvtest.ID(i), f.Host(i).Status(),
					f.Host(i).Coordinator().Status())
			}
			f.t.Fatalf("%v after all faults have ended: %v", limit, err)
		}
	}
}

// whole returns what is amiss with the cluster at this moment, or nil.
func (f *Fleet) whole() error {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	v := f.View()
	for i := range f.Len() {
		h := f.Host(i)
		if err := h.Ready(ended); err != nil {
			return err
		}
		if seen := h.Node().Status().View; seen < v.Version {
			return fmt.Errorf("%s is at view %d of %d", kvtest.ID(i), seen, v.Version)
		}
		steps := kvbalance.LastRound(h).Steps
		if s := h.Status(); len(steps)+len(s.Moves) > 0 {
			return fmt.Errorf("%s plans %v, with moves %v (%v)",
				kvtest.ID(i), steps, s.Moves, s.Err)
		}
	}
	for _, g := range v.Groups {
		if len(g.InSync()) != v.Placement.Copies || len(g.Members) != v.Placement.Copies {
			return fmt.Errorf("%d copies are wanted: %v", v.Placement.Copies, g)
		}
		for _, m := range g.Members {
			if err := f.plays(g, m.MemberID); err != nil {
				return err
			}
		}
	}
	return nil
}

// plays returns an error unless a member has the role that its group gives it.
func (f *Fleet) plays(g cluster.Group, m cluster.MemberID) error {
	want, s := replica.Following, kv.Status{}
	if m == g.Primary {
		want = replica.Primary
	}
	if n := f.Find(m.Node); n != nil {
		s = n.Status()
	}
	if s.State != want || s.StoreID != m.Store || s.Group != g.ID || s.Epoch != g.Epoch {
		return fmt.Errorf("%s is %v in %v", m.Node, s.State, g)
	}
	return nil
}

// fetchCut downloads the last cut, which checks each byte of it. It must be later than since.
func (f *Fleet) fetchCut(ctx context.Context, since time.Time) error {
	m, err := kvarchive.Find(ctx, f.archive, time.Now(), "")
	switch {
	case err != nil:
		return err
	case m.Time.Before(since):
		return errors.New("the archive has no new cut")
	}
	if err := kvarchive.Fetch(ctx, f.archive, m, filepath.Join(f.t.TempDir(), "cut")); err != nil {
		f.fail("the last cut of the archive: %v", err)
	}
	return nil
}
