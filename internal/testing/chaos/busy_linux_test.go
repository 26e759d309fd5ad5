package chaos

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var (
	busyTime = flag.Duration("busy", testkit.BySize(3*time.Second, 3*time.Second, time.Minute),
		"how long TestBusyService writes under load, before it kills the primary")
	busyAfter = flag.Duration("quiet", testkit.BySize(time.Second, time.Second, 10*time.Second),
		"how long the hosts of TestBusyService are quiet before that")
)

const (
	busyPatience     = 20 * time.Second // of a request while all hosts run
	failoverPatience = 2 * time.Minute  // leases of starved hosts last up to 32 s
)

type busyCase struct {
	name string
	Burden
	primary string // the role of the primary's host among the voters
	only    string // the role of the one host that is busy; "": all are
}

func busyCases() []busyCase {
	cases := []busyCase{
		{"all-16", Burden{Goroutines: 16}, "other", ""}, // its failover is the shorter one
		{"all-16-leader", Burden{Goroutines: 16}, "leader", ""},
		{"all-4", Burden{Goroutines: 4}, "leader", ""},
		{"all-64", Burden{Goroutines: 64}, "leader", ""},
		{"primary-64", Burden{Goroutines: 64}, "leader", "primary"},
		{"replica-64", Burden{Goroutines: 64}, "leader", "other"},
		{"allocating-16", Burden{Goroutines: 16, Allocate: true}, "other", ""},
		{"allocating-64", Burden{Goroutines: 64, Allocate: true}, "other", ""},
		{"one-processor-16", Burden{Goroutines: 16, Procs: 1}, "other", ""},
	}
	if rig.FlagGiven("busy") {
		return cases
	}
	return cases[:testkit.BySize(1, 1, len(cases))]
}

// Hosts with default options write while their service suddenly keeps all processors busy. No
// request fails, and no failover happens. If only one host is busy, it is sidelined. Then the
// primary is killed under that load. It is replaced, and nothing that was acknowledged is lost.
//
// The test is not parallel, because it would starve the others.
func TestBusyService(t *testing.T) {
	for _, c := range busyCases() {
		t.Run(c.name, func(t *testing.T) {
			program := os.Args[0]
			if c.Goroutines >= 64 { // with the race detector, such hosts are too slow for Patience
				program = hostBinary(t)
			}
			w := newSetters(t, program)
			primary := w.makePrimary(c.primary)
			time.Sleep(*busyAfter)
			before, busy := w.epoch(primary), -1
			if c.only != "" {
				busy = w.hostThatIs(c.only)
			}
			w.during([]int{0, 1, 2}, 1, busyPatience, func() {
				for i, p := range w.procs {
					if i == busy || busy < 0 {
						w.wg.Go(func() { w.burden(p, c.Burden) })
					}
				}
				time.Sleep(*busyTime)
				if busy >= 0 {
					w.awaitSidelined(busy)
				}
			})
			if busy == primary {
				primary, before = w.hostThatIs("primary"), before+1
			}
			if after := w.epoch(primary); after != before || t.Failed() {
				t.Fatalf("the epoch was %d, and is %d", before, after)
			}
			w.killPrimary(primary, 1)
		})
	}
}

// awaitSidelined waits until another host leads with one replica in sync. The voters must not have
// taken the busy host for dead. So the only failover is one that the host has asked for, which a
// primary does if it is too starved for a hand-over.
func (w *setters) awaitSidelined(busy int) {
	w.await("the busy host to be sidelined", func() error {
		primary := w.hostThatIs("primary")
		s, err := w.procs[primary].state()
		if err == nil && (primary == busy || s.InSync != 1) {
			err = fmt.Errorf("%s is %+v", w.procs[primary].id(), s)
		}
		return err
	})
	var failovers int
	must(w.t, w.procs[(busy+1)%3].call("Failovers", busyPatience, &failovers, 2*busyPatience))
	log, err := os.ReadFile(filepath.Join(w.procs[busy].arg.Dir, "log"))
	must(w.t, err)
	asked := min(1, bytes.Count(log, []byte("it asks for a failover: cause=starved")))
	if failovers > asked {
		w.t.Errorf("%d failovers, and the busy host has asked for %d", failovers, asked)
	}
}

// On quiet hosts, no plain Set through another host fails when the primary is killed, and none
// happens twice.
func TestSetsOutlastKills(t *testing.T) {
	t.Parallel()
	w := newSetters(t, os.Args[0])
	for range testkit.BySize(1, 2, 20) {
		primary := w.hostThatIs("primary")
		w.killPrimary(primary, 8)
		w.start(primary)
		w.ready()
	}
}

// setters call Set on the hosts of a site, each time with a new key.
type setters struct {
	*site
	wg     sync.WaitGroup
	keys   atomic.Int64
	newest atomic.Uint64 // the highest epoch that has acknowledged a write

	mu    sync.Mutex
	acked []string
}

func newSetters(t *testing.T, program string) *setters {
	w := &setters{site: newSite(t, 3, hostArg{})}
	for _, p := range w.procs {
		p.program = program
	}
	w.start(0, 1, 2)
	w.ready()
	return w
}

// makePrimary hands over to a host that has a role, and returns that host.
func (w *setters) makePrimary(role string) int {
	from, to := w.hostThatIs("primary"), w.hostThatIs(role)
	if from != to {
		heir := Heir{ID: w.procs[to].id(), Timeout: busyPatience}
		must(w.t, w.procs[from].call("HandOver", heir, new(int), 2*busyPatience))
		w.ready()
	}
	return w.hostThatIs("primary")
}

func (w *setters) burden(p *proc, b Burden) {
	if err := p.call("Burden", b, new(int), busyPatience); err != nil {
		w.t.Error(err)
	}
}

func (w *setters) epoch(host int) uint64 {
	var s State
	must(w.t, w.procs[host].call("State", 0, &s, busyPatience))
	return s.Epoch
}

// during lets so many clients of each host write while f runs. It returns the keys that they wrote.
func (w *setters) during(hosts []int, clients int, patience time.Duration, f func()) []string {
	var stop atomic.Bool
	var longest time.Duration
	first := len(w.acked)
	for _, i := range slices.Repeat(hosts, clients) {
		w.wg.Go(func() {
			for !stop.Load() && !w.t.Failed() {
				began := time.Now()
				if key, ok := w.set(w.procs[i], patience); ok {
					w.mu.Lock()
					w.acked, longest = append(w.acked, key), max(longest, time.Since(began))
					w.mu.Unlock()
				}
			}
		})
	}
	func() {
		defer w.wg.Wait()
		defer stop.Store(true)
		f()
	}()
	w.t.Logf("%d writes, the longest took %v", len(w.acked)-first, longest.Round(time.Millisecond))
	return w.acked[first:]
}

func (w *setters) set(p *proc, patience time.Duration) (key string, ok bool) {
	key, r := fmt.Sprint("key-", w.keys.Add(1)), new(Result)
	op := Op{Kind: "set", Key: key, Value: key, Timeout: patience}
	if err := p.call("Do", op, r, 2*patience); err != nil {
		w.t.Error(err)
		return key, false
	}
	if r.Err != "" {
		w.t.Errorf("Set through %s: %s", p.id(), r.Text)
	}
	for old := w.newest.Load(); old < r.Epoch; old = w.newest.Load() {
		w.newest.CompareAndSwap(old, r.Epoch)
	}
	return key, r.Err == ""
}

// killPrimary kills the primary while clients write through the other hosts, until it is replaced.
func (w *setters) killPrimary(primary, clients int) {
	others := []int{(primary + 1) % 3, (primary + 2) % 3}
	witness, epoch := w.procs[others[0]], w.epoch(primary)
	must(w.t, witness.call("Mark", busyPatience, new(int), 2*busyPatience))
	keys := w.during(others, clients, failoverPatience, func() {
		time.Sleep(200 * time.Millisecond) // so that writes are under way
		w.procs[primary].kill()
		began := time.Now()
		for w.newest.Load() <= epoch && !w.t.Failed() { // a Set fails if this takes too long
			time.Sleep(10 * time.Millisecond)
		}
		w.t.Logf("the primary was replaced after %v", time.Since(began).Round(time.Millisecond))
	})
	var changes map[string]int
	must(w.t, witness.call("Changes", failoverPatience, &changes, 2*failoverPatience))
	for _, key := range keys {
		if changes[key] != 1 {
			w.t.Fatalf("%s was written %d times", key, changes[key])
		}
	}
	var dump map[string]string
	must(w.t, witness.call("Dump", 0, &dump, failoverPatience))
	for _, key := range w.acked {
		if !strings.HasSuffix(dump[key], " "+key) {
			w.t.Fatalf("%s is lost: %q", key, dump[key])
		}
	}
}
