//go:build heavy

package scenario

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

type passing = func() (cluster.View, error)

// mishandle does something to a proposal, and returns what its sender hears.
func mishandle(how string, pass passing) error {
	switch how {
	case "refused":
		return cluster.ErrRefused
	case "doubled":
		_, _ = pass()
		_, err := pass()
		return err
	case "delayed":
		time.Sleep(time.Second)
		_, _ = pass()
	case "answer lost":
		_, _ = pass()
	}
	return cluster.ErrUnavailable
}

func TestScenario56MessagesOfTheEnd(t *testing.T) {
	for _, name := range []string{"lost", "answer lost", "doubled", "refused", "delayed"} {
		splitCase(t, name, func(t *testing.T, r *splitRig) {
			l := r.load(cluster.AllSlots(), 4, 50*time.Millisecond, 0, 1, 2, 3)
			r.intercept("split", func(_ cluster.Command, pass passing) (cluster.View, error) {
				r.propose.Store(nil)
				return cluster.View{}, mishandle(name, pass)
			})
			must(t, r.trySplit())
			l.check(t, r.Node(1))
			must(t, l.err)
		})
	}
	for _, decided := range []bool{false, true} {
		splitCase(t, fmt.Sprint("cut off, decided ", decided), func(t *testing.T, r *splitRig) {
			l := r.load(lowHalf, 4, 500*time.Millisecond, 0, 1, 2, 3)
			cut := make(chan cluster.Command, 1)
			r.intercept("split", func(c cluster.Command, pass passing) (cluster.View, error) {
				r.propose.Store(nil)
				r.CutCoordinator(0, true)
				cut <- c
				return pass()
			})
			done := make(chan error, 1)
			go func() { done <- r.trySplit() }()
			if c := <-cut; decided {
				_, err := r.Coordinator.Propose(t.Context(), c)
				must(t, err)
			}
			_, err := r.Node(0).Get(within(t, time.Second), keyIn(lowHalf), kv.LocalOnly())
			mustMatch(t, err, kv.ErrFenced)
			mustMatch(t, <-done, kv.ErrUnconfirmed)
			time.Sleep(15 * time.Second)
			r.CutCoordinator(0, false)
			r.survives(l)
			r.WaitStatus(0, "without a plan", func(s kv.Status) bool {
				return s.Splitting.IsZero()
			})
		})
	}
}

// survives checks that all comes to rest, that nothing is lost, and that both halves are served.
func (r *splitRig) survives(l *splitLoad) {
	r.t.Helper()
	l.stop()
	r.rest()
	l.check(r.t, r.Node(1))
	for _, slots := range []cluster.SlotSet{lowHalf, highHalf} {
		must(r.t, r.Node(1).Set(r.t.Context(), keyIn(slots), nil))
	}
}

// stop lets nobody hear of a node, and the node of nobody, for longer than a lease.
func (r *splitRig) stop(i int) {
	r.CutCoordinator(i, true)
	r.Network.Isolate(cluster.NodeID(kvtest.ID(i)))
	time.Sleep(2 * cluster.DefaultLease)
	r.Network.Heal()
	r.CutCoordinator(i, false)
}

func (r *splitRig) crash(i int) {
	r.Kill(i)
	r.Restart(i)
}

// failOver orders a failover, which may lose against another one, or against the split.
func (r *splitRig) failOver(i int, force bool) {
	_, err := r.Node(i).Failover(within(r.t, time.Minute), kv.FailoverOptions{Force: force})
	if !errors.Is(err, kv.ErrConflict) && !errors.Is(err, cluster.ErrUnknownNode) {
		must(r.t, err)
	}
}

// suffer brings about a fault, and ends it.
func (r *splitRig) suffer(fault string) {
	who, what, _ := strings.Cut(fault, " ")
	node := map[string]int{"primary": 0, "replica": 1, "heir": 2, "sibling": 3}[who]
	switch what {
	case "killed":
		r.crash(node)
	case "stopped":
		r.stop(node)
	case "promoted", "forced":
		r.failOver(node, what == "forced")
	case "lost":
		r.SetQuorum(false)
		time.Sleep(2 * cluster.DefaultLease)
		r.SetQuorum(true)
	}
}

func TestScenario58FaultAtEachStep(t *testing.T) {
	testkit.Slow(t)
	faults := []string{
		"primary killed", "heir killed", "sibling killed",
		"primary stopped", "heir stopped", "sibling stopped",
		"replica promoted", "sibling forced", "quorum lost",
	}
	for step, node := range map[string]int{"planned": 0, "held": 0, "stopped": 0, "name": 2} {
		for _, name := range faults {
			splitCase(t, step+"/"+name, func(t *testing.T, r *splitRig) {
				l := r.load(cluster.AllSlots(), 4, 200*time.Millisecond, 1)
				time.Sleep(200 * time.Millisecond)
				reached := make(chan struct{})
				r.at(node, "split "+step, func() error {
					close(reached)
					time.Sleep(time.Millisecond) // the fault begins meanwhile
					return nil
				})
				var call sync.WaitGroup
				call.Go(func() { _ = r.trySplit() }) // with any outcome
				<-reached
				r.suffer(name)
				call.Wait()
				r.survives(l)
			})
		}
	}
}

// The host that leads the voters and the group dies at each step.
func TestScenario58LeadingVoterDies(t *testing.T) {
	for _, step := range []string{"split held", "split name"} {
		t.Run(step, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				reached := make(chan struct{}, 1)
				c := newRaftCluster(t, 3, "", true, func(_ int, o *kv.Options) {
					testcluster.SetStep(o, func(s string) error {
						if s == step {
							reached <- struct{}{}
							time.Sleep(time.Millisecond)
						}
						return nil
					})
				})
				c.joined()
				lead := c.beside()
				p, heir := c.nodes[lead], c.nodes[(lead+1)%3]
				fill(t, p, "a", 20, 20)
				want := dump(t, p)
				var call sync.WaitGroup
				call.Go(func() { _, _ = p.Split(t.Context(), lowHalf, []string{heir.Status().ID}) })
				<-reached
				c.kill(lead)
				call.Wait()
				time.Sleep(5 * time.Second)
				if got := scanned(t, heir, kv.Linearizable()); !maps.Equal(got, want) {
					t.Errorf("got %v, want %v", got, want)
				}
			})
		})
	}
}

func TestScenario59CommandsBeforeTheDecision(t *testing.T) {
	free, shard := cluster.Shard(255).Slots(), cluster.Shard(0).Slots()
	for name, command := range map[string]func(*testing.T, *kv.Node){
		"release": func(t *testing.T, p *kv.Node) {
			must(t, p.ReleaseSlots(t.Context(), shard))
			_, err := p.AssignSlots(t.Context(), shard)
			must(t, err)
		},
		"assign": func(t *testing.T, p *kv.Node) {
			_, err := p.AssignSlots(t.Context(), free)
			must(t, err)
		},
		"hand over": func(t *testing.T, p *kv.Node) { must(t, p.HandOver(t.Context(), "n3")) },
		"split": func(t *testing.T, p *kv.Node) {
			_, err := p.Split(t.Context(), shard, []string{"n2"})
			mustMatch(t, err, kv.ErrBusy)
		},
	} {
		splitCase(t, name, func(t *testing.T, r *splitRig) {
			must(t, r.Node(0).ReleaseSlots(t.Context(), free))
			l := r.load(lowHalf, 4, 200*time.Millisecond, 0, 1)
			time.Sleep(time.Millisecond)
			var late atomic.Value // from the split on, nothing that concerns it arrives
			keep := proposer(func(c cluster.Command, pass passing) (cluster.View, error) {
				if c.Name() == "split" {
					late.Store(c)
				} else if c.Name() != "plansplit" || late.Load() == nil {
					return pass()
				}
				return cluster.View{}, cluster.ErrUnavailable
			})
			r.propose.Store(&keep)
			_, err := r.Node(0).Split(within(t, time.Second), lowHalf, []string{"n3", "n4"})
			mustMatch(t, err, kv.ErrUnconfirmed)
			command(t, r.Node(0))
			time.Sleep(time.Second)
			if _, err = r.Coordinator.Propose(t.Context(),
				late.Load().(cluster.Command)); name == "split" {
				must(t, err)
			} else {
				mustMatch(t, err, cluster.ErrStaleCommand)
			}
			r.propose.Store(nil)
			r.survives(l)
		})
	}
}

// A member that cannot write the new name must not seal, and so cannot lead.
func TestSplitHeirCannotTakeTheName(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newSplitRig(t, 4, nil)
		r.at(2, "split name", func() error { return errPlanned })
		must(t, r.trySplit())
		mustMatch(t, r.Node(2).Status().Reason, kv.ErrStorage)
		if r.leader(lowHalf) != r.Node(3) {
			t.Errorf("n4 does not lead: %v", r.Node(3).View())
		}
	})
}
