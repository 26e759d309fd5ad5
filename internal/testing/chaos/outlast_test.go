//go:build unix

package chaos

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var (
	outlastRounds  = flag.Int("outlast", 1, "how many times TestRequestsOutlastFailovers hits each of its targets, by each signal")
	outlastStop    = flag.Duration("stop", time.Minute, "how long a process stays stopped if -outlast is more than 1")
	outlastTargets = flag.String("targets", "primary,replica,leader,both", "what TestRequestsOutlastFailovers hits")
)

const (
	askers      = 64
	askPatience = 10 * time.Second // of a client's request, repetitions included
	askEvery    = 200 * time.Millisecond
	shortStop   = 4 * time.Second
)

// asking is many clients with requests that have to succeed in the end, whatever happens to
// processes that they do not ask.
type asking struct {
	f       *fleet
	busy    []atomic.Int64 // requests that each process has
	stop    chan struct{}
	wg      sync.WaitGroup
	unknown atomic.Int64 // writes that were sent again because their outcome was not known

	mu      sync.Mutex
	resting map[int]bool // whom nobody asks
	longest time.Duration
	failed  []string
	done    int
}

func newAsking(f *fleet) *asking {
	a := &asking{f: f, busy: make([]atomic.Int64, len(f.procs)), stop: make(chan struct{}), resting: map[int]bool{}}
	for c := range askers {
		a.wg.Go(func() { a.client(c) })
	}
	return a
}

func (a *asking) client(c int) {
	rnd := rand.New(rand.NewPCG(3, uint64(c)))
	for n := 0; ; n++ {
		select {
		case <-a.stop:
			return
		case <-time.After(time.Duration(rnd.Int64N(int64(2 * askEvery)))):
		}
		op := Op{Kind: "set", Key: fmt.Sprintf("k-%d-%d", c, rnd.IntN(100)), Value: fmt.Sprint(n)}
		if n%3 == 0 {
			op.Kind = "get"
		}
		began := time.Now()
		outcome := a.ask(rnd, op, began.Add(askPatience))
		took := time.Since(began)
		a.mu.Lock()
		a.done++
		if outcome != "" {
			a.failed = append(a.failed, fmt.Sprintf("%s %s after %v: %s", op.Kind, op.Key, took.Round(time.Millisecond), outcome))
		}
		a.longest = max(a.longest, took)
		a.mu.Unlock()
	}
}

// ask sends a request to some process. What it writes may be written twice, so a write of unknown
// outcome is sent again, as the godoc of kv.ErrUnconfirmed advises.
func (a *asking) ask(rnd *rand.Rand, op Op, until time.Time) (failure string) {
	for {
		i := a.pick(rnd)
		op.Timeout = time.Until(until)
		r := new(Result)
		err := a.f.procs[i].call("Do", op, r, op.Timeout+5*time.Second)
		a.busy[i].Add(-1)
		switch {
		case err != nil:
			return fmt.Sprintf("n%d: %v", i+1, err)
		case r.Err == "" || r.Err == "absent":
			return ""
		case r.Err != "unknown" || time.Until(until) < time.Millisecond:
			return fmt.Sprintf("n%d: %s: %s", i+1, r.Err, r.Text)
		}
		a.unknown.Add(1)
	}
}

func (a *asking) pick(rnd *rand.Rand) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	i := rnd.IntN(len(a.f.procs))
	for a.resting[i] {
		i = (i + 1) % len(a.f.procs)
	}
	a.busy[i].Add(1)
	return i
}

// rest lets nobody ask some processes any more, and returns when they have answered everybody.
func (a *asking) rest(victims []int) {
	a.mu.Lock()
	a.resting = map[int]bool{}
	for _, i := range victims {
		a.resting[i] = true
	}
	a.mu.Unlock()
	for _, i := range victims {
		for a.busy[i].Load() > 0 {
			time.Sleep(time.Millisecond)
		}
	}
}

// worst is how long the longest request took since the last call.
func (a *asking) worst() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	d := a.longest
	a.longest = 0
	return d
}

// victims arranges that the processes have the roles that a target needs, and says who is hit.
func (f *fleet) victims(target string, round int) []int {
	f.t.Helper()
	apart := target != "both" || round%2 == 1
	p := f.primaryBeside(!apart)
	s, err := f.procs[p].state()
	must(f.t, err)
	leader := slices.IndexFunc(f.procs, func(q *proc) bool { return q.arg.ID == s.Leader })
	switch {
	case target == "primary", !apart:
		return []int{p}
	case target == "leader":
		return []int{leader}
	case target == "both":
		return []int{p, leader}
	}
	for i := range f.procs {
		if i != p && i != leader {
			return []int{i}
		}
	}
	return nil
}

// hit does to processes what a signal does, and returns when all is at rest again.
func (f *fleet) hit(victims []int, s syscall.Signal, stopped time.Duration) {
	f.t.Helper()
	for _, i := range victims {
		f.procs[i].signal(s)
	}
	time.Sleep(stopped)
	for _, i := range victims {
		if s == syscall.SIGSTOP {
			f.procs[i].signal(syscall.SIGCONT)
			continue
		}
		must(f.t, f.procs[i].gone())
		must(f.t, f.procs[i].start())
	}
	f.settled(time.Minute)
}

// Processes with default settings are killed, or stopped for longer than anybody waits for them:
// the primary, a replica, the leading voter, and both leaders, which are one process and two in
// turn. No request of a client fails that was sent to another process, and has ten seconds.
//
// With -outlast 20 it says how long the longest request of each failover took: at the median, and
// at most. That needs an hour and a half, and a quiet machine.
func TestRequestsOutlastFailovers(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 5)
	f.settled(time.Minute)
	a := newAsking(f)
	defer func() {
		close(a.stop)
		a.wg.Wait()
		t.Logf("%d requests; %d writes were sent again, their outcome was not known", a.done, a.unknown.Load())
		for _, s := range a.failed[:min(len(a.failed), 20)] {
			t.Error(s)
		}
	}()
	for _, c := range outlastCases(t) {
		stopped := shortStop
		if c.signal == syscall.SIGSTOP && *outlastRounds > 1 {
			stopped = *outlastStop
		}
		var waits []time.Duration
		for round := range *outlastRounds {
			victims := f.victims(c.target, round)
			a.rest(victims)
			a.worst()
			f.hit(victims, c.signal, stopped)
			waits = append(waits, a.worst())
			a.rest(nil)
		}
		slices.Sort(waits)
		what := map[syscall.Signal]string{syscall.SIGKILL: "killed", syscall.SIGSTOP: "stopped"}
		t.Logf("%-7s %-7s the longest wait of a request: median %v, most %v",
			c.target, what[c.signal], waits[len(waits)/2].Round(time.Millisecond),
			waits[len(waits)-1].Round(time.Millisecond))
	}
}

type outlastCase struct {
	target string
	signal syscall.Signal
}

// outlastCases returns each target with each signal. The smaller sizes draw some of these.
func outlastCases(t *testing.T) (cases []outlastCase) {
	for target := range strings.SplitSeq(*outlastTargets, ",") {
		for _, s := range []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP} {
			cases = append(cases, outlastCase{target, s})
		}
	}
	n := testkit.BySize(1, 1, len(cases))
	if n == len(cases) || rig.FlagGiven("outlast", "targets") {
		return cases
	}
	rnd := rand.New(rand.NewPCG(seed(t), 3))
	rnd.Shuffle(len(cases), func(i, j int) { cases[i], cases[j] = cases[j], cases[i] })
	return cases[:n]
}
