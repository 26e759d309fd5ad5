package chaos

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
)

var journeys = flag.Int("journeys", testkit.BySize(0, 0, 3),
	"how often TestPeersJourney goes to five peers and back (0: once, to one peer)")

// journey changes the peers of a site as "From one process to a cluster, and back" says.
type journey struct {
	*site
	rnd     *rand.Rand
	ledger  *ledger
	running []int
	// voting are the peers before the present step, and after it.
	voting [2][]int
}

// restart starts a host with these peers, or as a standalone node without any.
func (j *journey) restart(i int, peers []int) {
	if slices.Contains(j.running, i) {
		j.halt(i)
	}
	j.arg.Peers = nil
	for _, p := range peers {
		j.arg.Peers = append(j.arg.Peers, j.procs[p].id()+"="+net.JoinHostPort(j.names[p], j.port))
	}
	j.procs[i].arg.Addr = net.JoinHostPort(j.addrs[i].String(), j.port)
	j.dns.addrs.Store(j.names[i], j.addrs[i])
	must(j.t, j.launch(i))
	j.running = append(j.running, i)
	j.clients.hostIsUp(i, time.Time{})
	if len(peers) > 0 {
		j.await(j.procs[i].id()+" to be ready", func() error {
			return j.procs[i].call("Ready", time.Second, new(int), askPatience)
		})
	}
}

// halt stops a host, one time in three without a warning.
func (j *journey) halt(i int) {
	sig := []syscall.Signal{syscall.SIGTERM, syscall.SIGTERM, syscall.SIGKILL}[j.rnd.IntN(3)]
	j.t.Logf("  %s is %v at %s", j.procs[i].id(), sig, time.Now().Format(timeOfDay))
	j.clients.burst()
	j.clients.hostIsDown(i, sig != syscall.SIGTERM, false)
	j.procs[i].signal(sig)
	must(j.t, j.procs[i].gone())
	j.running = slices.DeleteFunc(j.running, func(r int) bool { return r == i })
}

// step restarts all hosts with new peers, and stops those that leave once the last is ready.
func (j *journey) step(peers []int) {
	order := slices.Concat(j.running, peers)
	slices.Sort(order)
	order = slices.Compact(order)
	j.rnd.Shuffle(len(order), func(a, b int) { order[a], order[b] = order[b], order[a] })
	j.t.Logf("peers %v, in the order %v", peers, order)
	j.vote(j.voting[1], peers)
	began := time.Now()
	for _, i := range order {
		j.restart(i, peers)
	}
	for _, i := range order {
		if !slices.Contains(peers, i) {
			j.halt(i)
		}
	}
	for _, i := range peers {
		j.await(fmt.Sprint(len(peers), " voters"), func() error {
			voters := new(int)
			err := j.procs[i].call("Voters", time.Second, voters, askPatience)
			st, _ := j.procs[i].state()
			if err == nil &&
				(*voters != len(peers) || !st.Votes || st.Members != min(3, len(peers))) {
				err = fmt.Errorf("%d voters, %+v", *voters, st)
			}
			return err
		})
		must(j.t, j.procs[i].call("Ready", time.Minute, new(int), 2*time.Minute))
	}
	j.judge(peers[0], began)
}

func (j *journey) vote(before, after []int) {
	j.clients.mu.Lock()
	defer j.clients.mu.Unlock()
	j.voting = [2][]int{before, after}
}

// lacksMajority reports whether most voters may be down. While the peers change, that is so only if
// the host that is down was the only peer, or is to be.
func (j *journey) lacksMajority(hosts []hostState) bool {
	return slices.ContainsFunc(j.voting[:], func(peers []int) bool {
		return len(peers) == 1 && !hosts[peers[0]].up
	})
}

// judge enters the requests of a step. A host that is up settles those whose outcome is open.
func (j *journey) judge(up int, began time.Time) {
	j.ledger.settler = &up
	longest := j.ledger.enter(j.clients.collect())
	j.t.Logf("  that took %v, and the longest request %v",
		time.Since(began).Round(time.Millisecond), longest.Round(time.Millisecond))
}

func (j *journey) travel(sizes []int) {
	home := j.rnd.IntN(len(j.procs))
	peers := []int{home}
	j.vote(peers, peers)
	j.restart(home, nil)
	time.Sleep(10 * callEvery)
	for _, size := range sizes {
		// Any peers may stay, so the last host need not be the first.
		j.rnd.Shuffle(len(peers), func(a, b int) { peers[a], peers[b] = peers[b], peers[a] })
		for _, i := range j.rnd.Perm(len(j.procs)) {
			if !slices.Contains(peers, i) {
				peers = append(peers, i)
			}
		}
		peers = peers[:size]
		j.step(slices.Clone(peers))
	}
	last, began := peers[0], time.Now()
	j.halt(last)
	must(j.t, kvhost.Standalone(j.t.Context(), j.procs[last].arg.dataDir()))
	j.restart(last, nil)
	time.Sleep(10 * callEvery)
	j.clients.end()
	j.judge(last, began)
	dump := map[string]string{}
	must(j.t, j.procs[last].call("Dump", 0, &dump, time.Minute))
	j.ledger.check(dump)
}

// A directory goes from a standalone node to one, three and five peers and back, with default
// options and under load. The seed draws the hosts, the order of their restarts, and which are
// killed. Requests fail only while no majority runs, and nothing that was acknowledged is lost.
func TestPeersJourney(t *testing.T) {
	t.Parallel()
	first, sizes := seed(t), []int{1, 3, 5, 3, 1}
	if *journeys == 0 {
		sizes = sizes[:1]
	}
	for n := range uint64(max(1, *journeys)) {
		t.Run(fmt.Sprint("seed-", first+n), func(t *testing.T) {
			s := newSite(t, 5, hostArg{})
			rnd := rand.New(rand.NewPCG(first+n, 0))
			j := &journey{site: s, rnd: rnd, ledger: newLedger(s.fleet)}
			defer j.ledger.report()
			s.clients.lacksMajority = j.lacksMajority
			s.clients.begin(first + n)
			j.travel(sizes)
		})
	}
}
