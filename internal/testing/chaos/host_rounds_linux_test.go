package chaos

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var (
	hostCount  = flag.Int("hosts", 3, "how many hosts TestHostRounds and TestHostStartTime run")
	hostRounds = flag.Int("rounds", testkit.BySize(1, 3, 0),
		"how many rounds TestHostRounds plays (0: each kind once)")
	hostKinds  = flag.String("kinds", "", "the kinds of rounds, with commas (default: all)")
	hostStarts = flag.Int("starts", 1, "how many new clusters TestHostStartTime measures")
)

// rounds does to a site what happens to a deployment.
type rounds struct {
	*site
	rnd     *rand.Rand
	maxHang time.Duration
}

var roundKinds = map[string]func(*rounds){
	"term":     func(r *rounds) { r.inTurn(syscall.SIGTERM) },
	"kill":     func(r *rounds) { r.inTurn(syscall.SIGKILL) },
	"kill-all": func(r *rounds) { r.atOnce(syscall.SIGKILL, func() {}) },
	// Peers stays as it is, and its names lead elsewhere.
	"dns-new":  func(r *rounds) { r.atOnce(r.anySignal(), r.newAddrs) },
	"dns-swap": func(r *rounds) { r.atOnce(r.anySignal(), func() { rotate(r.addrs) }) },
	// Peers changes.
	"peers-new": func(r *rounds) {
		r.atOnce(r.anySignal(), func() { r.newNames(); r.newAddrs() })
	},
	"peers-swap": func(r *rounds) {
		r.atOnce(r.anySignal(), func() { rotate(r.names); rotate(r.addrs) })
	},
	"empty": (*rounds).emptyDisk,
	"hang":  (*rounds).hang,
}

func rotate[T any](s []T) { copy(s, slices.Concat(s[1:], s[:1])) }

func (r *rounds) anyOrder() []int { return r.rnd.Perm(len(r.procs)) }

func (r *rounds) anySignal() syscall.Signal {
	return []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL}[r.rnd.IntN(2)]
}

func (r *rounds) anyRole() int {
	role := []string{"primary", "leader", "other"}[r.rnd.IntN(3)]
	i := r.hostThatIs(role)
	r.t.Logf("  n%d (%s) is hit", i+1, role)
	return i
}

// pause is no pause half of the time: a host that is back before it is missed is a case of its own.
func (r *rounds) pause(most time.Duration) {
	time.Sleep(time.Duration(r.rnd.Int64N(2) * r.rnd.Int64N(int64(most))))
}

// inTurn restarts one host after the other, half of the time at new addresses, as pods are.
func (r *rounds) inTurn(sig syscall.Signal) {
	if r.rnd.IntN(2) == 0 {
		r.newAddrs()
	}
	for _, i := range r.anyOrder() {
		r.stop(sig, i)
		r.pause(shortStop)
		r.start(i)
		r.ready()
	}
}

// atOnce stops all hosts, makes a change, and starts them in any order.
func (r *rounds) atOnce(sig syscall.Signal, change func()) {
	began := time.Now()
	r.stop(sig, r.anyOrder()...)
	r.t.Logf("  all are %v after %v", sig, time.Since(began).Round(time.Millisecond))
	change()
	for n, i := range r.anyOrder() {
		if n > 0 {
			r.pause(time.Second)
		}
		r.start(i)
	}
}

func (r *rounds) emptyDisk() {
	i := r.anyRole()
	r.stop(syscall.SIGKILL, i)
	must(r.t, os.RemoveAll(r.procs[i].arg.dataDir()))
	r.pause(shortStop)
	r.start(i)
}

func (r *rounds) hang() {
	i := r.anyRole()
	r.disturb(syscall.SIGSTOP, i)
	time.Sleep(r.maxHang >> r.rnd.IntN(3))
	r.procs[i].signal(syscall.SIGCONT)
	r.clients.hostIsUp(i, time.Now())
}

// drawKinds returns the kind of each round. All kinds come up before one comes again.
func (r *rounds) drawKinds() (drawn []string) {
	kinds := slices.Sorted(maps.Keys(roundKinds))
	if *hostKinds != "" {
		kinds = strings.Split(*hostKinds, ",")
	}
	n := *hostRounds
	if n <= 0 || (rig.FlagGiven("kinds") && !rig.FlagGiven("rounds")) {
		n = len(kinds)
	}
	for len(drawn) < n {
		for _, i := range r.rnd.Perm(len(kinds)) {
			if roundKinds[kinds[i]] == nil {
				r.t.Fatalf("%q is none of %v", kinds[i], slices.Sorted(maps.Keys(roundKinds)))
			}
			drawn = append(drawn, kinds[i])
		}
	}
	return drawn[:n]
}

// playRounds starts the hosts of a site and disturbs them, while clients work.
func playRounds(s *site, seed uint64) {
	// The longest hang outlasts a request, so that waiting for its end does not pass.
	r := &rounds{site: s, rnd: rand.New(rand.NewPCG(seed, 0)), maxHang: askPatience + time.Second}
	l := newLedger(s.fleet)
	defer l.report()
	play := func(n int, kind string, disturb func(*rounds)) {
		s.t.Logf("round %d at %s: %s", n, time.Now().Format(timeOfDay), kind)
		disturb(r)
		s.ready()
		s.whole()
		longest := l.enter(s.clients.collect())
		l.longest[kind] = append(l.longest[kind], longest)
		s.t.Logf("  the longest request took %v", longest.Round(time.Millisecond))
	}
	kinds := r.drawKinds()
	s.clients.begin(seed)
	play(0, "start", func(r *rounds) { r.start(r.anyOrder()...) })
	for n, kind := range kinds {
		r.pause(time.Second)
		play(n+1, kind, roundKinds[kind])
	}
	s.clients.end()
	l.enter(s.clients.collect())
	l.check(s.same(30 * time.Second))
}

// Hosts with default options are restarted, killed, moved, stopped and robbed of a disk, and no
// operator helps. A request is one call with ten seconds, on any host whose Open has returned. It
// fails only as request.verdict allows, and nothing that was acknowledged is lost.
//
// With -artifacts the hosts' logs and directories are kept.
func TestHostRounds(t *testing.T) {
	t.Parallel()
	playRounds(newSite(t, *hostCount, hostArg{}), seed(t))
}

// How long it takes from the start of processes with empty disks until each has acknowledged a
// write.
func TestHostStartTime(t *testing.T) {
	t.Parallel()
	var times []time.Duration
	for n := range *hostStarts {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			s := newSite(t, *hostCount, hostArg{})
			all := make([]int, len(s.procs))
			for i := range all {
				all[i] = i
			}
			began := time.Now()
			s.start(all...)
			var wg sync.WaitGroup
			for _, p := range s.procs {
				wg.Go(func() {
					if r := p.ask(Call{Kind: callSet, Key: p.id()}); r.Err != "" {
						t.Errorf("the first write on %s: %s", p.id(), r.Text)
					}
				})
			}
			wg.Wait()
			times = append(times, time.Since(began))
		})
	}
	if len(times) > 0 {
		t.Logf("all hosts have acknowledged a write: %s", spread(times))
	}
}
