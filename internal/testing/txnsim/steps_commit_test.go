//go:build heavy

package txnsim

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// The primaries abort a transaction whose caller is silent. Its commit then comes too late. That
// says nothing about its next run.
func TestLateCommitIsRefused(t *testing.T) {
	inBothCommits(t, func(s *stage) {
		runs := 0
		result := s.hold(stepCommit, home, s.countUp(&runs))
		time.Sleep(3 * time.Second)
		s.release(result)
		if s.want("1", "1", "1"); runs != 2 {
			s.t.Errorf("%d runs, want 2", runs)
		}
	})
}

func TestLostAnswerOfACommit(t *testing.T) {
	inBothCommits(t, func(s *stage) {
		runs := 0
		result := s.stopAt(stepCommit, home, home, caller, s.countUp(&runs))
		s.Network.Cut(nodeID(caller), nodeID(home))
		s.release(result)
		if s.want("1", "1", "1"); runs != 1 {
			s.t.Errorf("%d runs, want 1", runs)
		}
	})
}

// A copy of a prepare could arrive after the resolve, and happen twice. So the run is given up.
func TestPrepareIsNotRepeated(t *testing.T) {
	inBothCommits(t, func(s *stage) {
		runs := 0
		result := s.stopAt(stepPrepare, away, away, caller, s.countUp(&runs))
		s.Network.Cut(nodeID(caller), nodeID(away))
		s.release(result)
		if s.want("1", "1", "1"); runs != 2 {
			s.t.Errorf("%d runs, want 2", runs)
		}
	})
}

// While a replica lacks a step, the next one must not happen: a failover could undo the first.
func TestStepsWaitForTheCommitPoint(t *testing.T) {
	for name, c := range map[string]struct {
		at      step
		primary int
		shown   []string
	}{
		"prepare": {stepPrepare, away, []string{"", ""}},
		"commit":  {stepCommit, home, []string{"1", ""}},
		"resolve": {stepResolve, away, []string{"1", "1"}},
	} {
		t.Run(name, func(t *testing.T) {
			inBothCommits(t, func(s *stage) {
				result := s.stopAt(c.at, c.primary, c.primary, c.primary+1, s.countUp(new(int)))
				time.Sleep(2500 * time.Millisecond) // timers must not take it either
				// A default read would wait for the commit point too.
				a, _ := s.Node(home).Get(s.ctx, s.a, kv.Stale(time.Minute))
				b, _ := s.Node(away).Get(s.ctx, s.b, kv.Stale(time.Minute))
				if got := []string{string(a), string(b)}; !slices.Equal(got, c.shown) {
					s.t.Errorf("the primaries hold %q, want %q", got, c.shown)
				}
				s.wantWaiting(result)
				s.release(result)
				s.want("1", "1", "1")
			})
		})
	}
}

// A participant must not hear of an abort that a failover of the home can undo.
func TestAbortWaitsForTheCommitPoint(t *testing.T) {
	inBothCommits(t, func(s *stage) {
		result := s.hold(stepCommit, home, s.countUp(new(int)))
		s.Network.Partition(nodeID(home), nodeID(homeReplica))
		time.Sleep(2500 * time.Millisecond)
		if storedIn(s.Node(away), slotsAround(s.b)) == nil {
			s.t.Error("the intent is gone, although the home's replica knows of no abort")
		}
		s.release(result)
		s.want("1", "1", "1")
	})
}

func TestDecisionOutlastsItsReceipt(t *testing.T) {
	testkit.Slow(t)
	inBothCommits(t, func(s *stage) {
		ctx := s.ctx
		var cancel context.CancelFunc
		s.ctx, cancel = context.WithCancel(ctx)
		result := s.hold(stepResolve, away, s.countUp(new(int)))
		cancel()
		if err := <-result; !errors.Is(err, kv.ErrUnconfirmed) {
			s.t.Fatalf("the call ends with %v", err)
		}
		s.ctx = ctx
		s.Network.Cut(nodeID(caller), nodeID(away))
		s.Network.Hang(nodeID(home), nodeID(away))
		time.Sleep(3 * request.KeptDrawn)
		if n := s.Node(home).Status().Receipts; n > 0 {
			s.t.Fatalf("the home still has %d receipts", n)
		}
		s.Network.Cut(nodeID(home), nodeID(away))
		s.release()
		awaitRest(s.t, s.Cluster)
		s.want("1", "1", "1")
	})
}

// The resolve is on its way to a node that no longer serves all of its slots, or serves them anew.
func TestIntentsFollowTheirSlots(t *testing.T) {
	for name, change := range map[string]func(s *stage){
		"hand-over": func(s *stage) { s.must(s.Node(away).HandOver(s.ctx, "")) },
		"split":     func(s *stage) { s.split(away, slotsAround(s.c), awayReplica) },
		"release and assign": func(s *stage) {
			s.must(s.Node(away).ReleaseSlots(s.ctx, slotsAround(s.c)))
			_, err := s.Node(away).AssignSlots(s.ctx, slotsAround(s.c))
			s.must(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBothCommits(t, func(s *stage) {
				result := s.hold(stepResolve, away, s.countUp(new(int)))
				change(s)
				s.release(result)
				s.want("1", "1", "1")
			})
		})
	}
}
