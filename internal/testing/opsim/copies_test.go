//go:build heavy

package opsim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/transport"
)

// staging names the hosts of a staging system that start on copies, and those that start empty.
type staging struct{ copied, empty string }

var stagings = []staging{{"bc", "a"}, {"c", "ab"}, {"abc", "d"}, {"c", ""}, {"bc", ""}, {"abcd", ""}}

func TestCopyNeverReachesItsOriginal(t *testing.T) {
	testkit.Slow(t)
	for _, s := range stagings[:testkit.BySize(3, len(stagings), len(stagings))] {
		t.Run(fmt.Sprint(s), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { s.run(t, inMemory(transport.NewNetwork())) })
		})
	}
}

func TestCopyOverTCP(t *testing.T) {
	testkit.RealTime(t)
	for _, s := range stagings[:testkit.BySize(1, 3, 3)] {
		for _, secure := range []bool{true, false}[:testkit.BySize(1, 2, 2)] {
			t.Run(fmt.Sprint(s, "TLS=", secure), func(t *testing.T) {
				t.Parallel()
				s.run(t, overTCP(t, secure))
			})
		}
	}
}

// production returns a running cluster, and a place with copies of some of its directories.
func production(t *testing.T, net network, copied string) (original, copies *place) {
	original, copies = newPlace(t, net, "production"), newPlace(t, net, "staging")
	original.start("abcd")
	original.await(func() error { return original.sign("a", time.Minute) })
	original.stop("abcd")
	copies.copyOf(original, copied)
	original.start("abcd")
	return original, copies
}

func (s staging) run(t *testing.T, net network) {
	original, copies := production(t, net, s.copied)
	all := s.copied + s.empty + "w"
	for round := range 2 { // by the second start, the copied log has some of the new addresses
		must(t, copies.open(all))
		if len(s.copied) > 1 {
			copies.ready(all)
			copies.signedBy([]string{"production", "staging"}[round])
			copies.await(func() error { return copies.sign("w", time.Minute) })
		} else if err := copies.sign("w", time.Second); err == nil {
			t.Fatal("one copy of three takes a write")
		}
		if round == 0 {
			original.restartInTurn("abc")
		} else {
			net.idle()
		}
		copies.stop(all)
	}
	original.ready("abcd")
	original.signedBy("production")
	original.votesAtHome()
}

// A worker of a copy has learned the original's addresses, and has no peer left to ask about them.
func TestWorkerOfACopyThatHasStopped(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		_, copies := production(t, inMemory(transport.NewNetwork()), "bc")
		copies.start("bc")
		copies.start("w")
		_, err := copies.running["w"].Coordinator().Voters(copies.within(time.Minute))
		must(t, err)
		time.Sleep(time.Second)
		copies.stop("bc")
		if err := copies.sign("w", time.Minute); err == nil {
			t.Fatal("a worker without a cluster takes a write")
		}
	})
}

// One directory runs alone after a recovery, as on a laptop, or with empty peers beside it.
func TestRecoveredCopy(t *testing.T) {
	testkit.Slow(t)
	for _, peers := range []string{"b", "abc"} {
		synctest.Test(t, func(t *testing.T) {
			original, copies := production(t, inMemory(transport.NewNetwork()), "b")
			must(t, kvhost.Recover(t.Context(), filepath.Join(copies.root, "b")))
			copies.peers = peers
			must(t, copies.open(peers))
			copies.await(func() error { // b may have left the in-sync set when it stopped
				err := copies.running["b"].Ready(copies.within(5 * time.Second))
				if err != nil {
					_, _ = copies.running["b"].Node().Failover(copies.within(5*time.Second),
						kv.FailoverOptions{Force: true})
				}
				return err
			})
			copies.ready(peers)
			copies.signedBy("production")
			must(t, copies.sign("b", time.Minute))
			copies.votesAtHome()
			original.signedBy("production")
		})
	}
}

// A copy keeps the addresses of the other peers, as if only its own host had moved. So it reaches
// them, but is not admitted while the real host runs.
func TestProcessThatIsNotAdmittedDoesNothing(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		original, twin := production(t, inMemory(transport.NewNetwork()), "c")
		twin.addrs["a"], twin.addrs["b"], twin.shuns = original.addrs["a"], original.addrs["b"], nil
		if err := twin.open("c"); err == nil {
			time.Sleep(talk)
		}
		twin.stop("c")
		original.votesAtHome()

		twin.cutOff.Store(true) // or else Open would refuse the twin
		must(t, twin.open("c"))
		twin.cutOff.Store(false)
		time.Sleep(3 * talk)

		if err := twin.sign("c", 5*time.Second); err == nil {
			t.Error("the twin has forwarded a write")
		}
		if err := twin.running["c"].Pause(twin.within(5 * time.Second)); err == nil {
			t.Error("the twin has paused the cluster")
		}
		original.signedBy("production")
		original.votesAtHome()
	})
}

// A host that was taken out of Peers goes by its last address, which a copy must not do.
func TestCopyThatIsNoPeerNeedsAnAddress(t *testing.T) {
	testkit.Slow(t)
	free := map[string]string{} // the host would use TCP if it were not refused
	for id := range strings.SplitSeq("abcde", "") {
		free["production-"+id], free["staging-"+id] = testport.Addr(t), testport.Addr(t)
	}
	synctest.Test(t, func(t *testing.T) {
		net := inMemory(transport.NewNetwork())
		net.addr = func(name string) string { return free[name] }
		_, copies := production(t, net, "c")
		_, err := kvhost.Open(t.Context(), kvhost.Options{Cluster: "orders", ID: "c",
			Dir: filepath.Join(copies.root, "c"), Peers: []string{"a=" + copies.addrs["a"]}})
		if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), "Options.Advertise") {
			t.Fatalf("got %v, want the advice to set Advertise", err)
		}
	})
}

func TestHostsMove(t *testing.T) {
	testkit.Slow(t)
	for name, move := range map[string]func(p *place, to map[string]string){
		"all at once": func(p *place, to map[string]string) {
			p.stop("abcdw")
			p.addrs = to
			p.start("abcdw")
		},
		"the peers at once, and the spare stays": func(p *place, to map[string]string) {
			p.stop("abcdw")
			to["d"], p.addrs = p.addrs["d"], to
			p.start("abcdw")
		},
		"one in each round": func(p *place, to map[string]string) {
			for _, round := range []string{"abcdw", "bcadw", "cabdw"} {
				p.addrs[round[:1]] = to[round[:1]]
				p.restartInTurn(round)
				p.votesAtHome()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := inMemory(transport.NewNetwork())
				p := newPlace(t, net, "production")
				p.start("abcdw")
				must(t, p.sign("w", time.Minute))
				move(p, newPlace(t, net, "elsewhere").addrs)
				p.votesAtHome()
				p.signedBy("production")

				// All must reach the spare, also the worker, which it does not call.
				must(t, p.running["a"].SetCopies(t.Context(), 4))
				p.await(func() error { return p.handOverTo("d") })
				p.signedBy("production")
			})
		})
	}
}

func (p *place) handOverTo(id string) error {
	for _, h := range p.running {
		if h.Node().Status().CanWrite {
			return h.Node().HandOver(p.within(10*time.Second), id)
		}
	}
	return errors.New("there is no primary")
}

// startCopies starts copies of some directories beside the site, whatever state its operator has
// left them in. None may dial it.
func (s *site) startCopies(r *rand.Rand) {
	original := &place{root: s.root, addrs: map[string]string{}}
	for _, h := range s.hosts {
		original.addrs[h.id] = h.id + ":1"
	}
	running := s.running()
	r.Shuffle(len(running), func(i, j int) { running[i], running[j] = running[j], running[i] })
	ids := ""
	for _, h := range running[:min(len(running), 1+r.IntN(3))] {
		ids += h.id
	}
	copies := newPlace(s.t, inMemory(s.net), "staging")
	copies.peers = running[0].peers
	copies.copyOf(original, ids)
	s.trace.Add("copies of %s start under other addresses: %v", ids, copies.open(ids+"w"))
	_ = copies.sign("w", talk) // it takes the write if most voters were copied
	time.Sleep(talk)
	copies.stop(ids + "w")
}
