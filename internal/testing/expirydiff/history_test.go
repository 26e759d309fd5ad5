//go:build heavy

package expirydiff

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/deploymodel"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

var (
	clusters = flag.Int("clusters", 0, "how many to run; 0 leaves it to the size of the check")
	// In the cluster 104, one executable runs with two ranks while a record expires too early.
	first = flag.Int("first", 104, "the number of the first cluster")
)

const (
	clients   = 2
	histories = 27 // in each cluster
	rounds    = 8
	// settled is when all has ended that follows a start or a stop: a program has left the roster,
	// has outranked the others long enough, and the checks have had their turns.
	settled = deploy.SilenceLimit + deploy.OutrankedFor + 4*deploy.LookEvery +
		histories*2*time.Second
	// noticed is when the pass has followed a write.
	noticed = deploy.LookEvery + 2*time.Second
)

func TestTheHostsAgreeWithTheModel(t *testing.T) {
	testkit.Slow(t)
	count := *clusters
	if count == 0 {
		count = testkit.BySize(1, 1, 20)
	}
	for i := range count {
		t.Run(fmt.Sprint(*first+i), func(t *testing.T) {
			seed := testseed.For(t)
			kvtest.Bubble(t, func(t *testing.T) { runHistories(t, seed) })
		})
	}
}

// runHistories runs the histories of one cluster. In each round, a client host restarts or stops,
// and then the programs write.
func runHistories(t *testing.T, seed uint64) {
	hosts := newHosts(t, clients)
	var all []*history
	for i := range histories {
		all = append(all, newHistory(t, hosts, seed, i))
	}
	each := func(f func(*history)) {
		for _, h := range all {
			f(h)
		}
	}
	random := rand.New(rand.NewPCG(seed, histories))
	for round := range rounds {
		host := 1 + random.IntN(clients)
		wasRunning := hosts.Running(host)
		if wasRunning && random.IntN(2) == 0 {
			hosts.Kill(host)
		} else if wasRunning {
			hosts.Stop(host)
		}
		each(func(h *history) { h.stop(host) })
		if !wasRunning || random.IntN(4) > 0 {
			hosts.Start(host)
			hosts.Ready(host)
			// The model knows no executables, so it must not matter whether one has run before.
			upkeep := deploy.UpkeepOf(hosts.Node(host))
			upkeep.Hash, upkeep.ProcessName = fmt.Sprint(random.IntN(4)), fmt.Sprint("round ", round)
			each(func(h *history) { h.start(host) })
		}
		time.Sleep(settled)
		each(func(h *history) { h.work(h.hasRivals() || h.hasWritten) })
		for range 2 {
			each((*history).act)
			time.Sleep(noticed)
			// No check is due merely because of a write.
			each(func(h *history) { h.work(h.hasWritten) })
		}
	}
}

// history gives each event of one table to the model and to the hosts.
type history struct {
	*rand.Rand
	storedTable
	hosts    *kvtest.Hosts
	policies []deploymodel.Policy
	events   []string

	model      deploymodel.Expiring
	running    [clients + 1]*process // by host; the first host only stores
	hasWritten bool                  // in the last act, or between an end and a start
}

type process struct {
	deploymodel.Policy
	program
}

// newHistory chooses the programs of one of the model's stories, or any five.
func newHistory(t *testing.T, hosts *kvtest.Hosts, seed uint64, number int) *history {
	layout := format.Layout{Prefix: fmt.Sprint(format.Root, "t", number, "/")}
	h := &history{Rand: rand.New(rand.NewPCG(seed, uint64(number))), hosts: hosts,
		storedTable: storedTable{t, hosts.Node(0), layout}}
	stories := deploymodel.Retentions()
	names := slices.Sorted(maps.Keys(stories))
	if number < 2*len(names) {
		h.policies = stories[names[number/2]]
		return h
	}
	keeps := []uint8{0, 0, deploymodel.Slip, deploymodel.Short, deploymodel.Long, deploymodel.Never}
	for range 5 {
		p := deploymodel.Policy{Version: uint8(h.IntN(3)), Keep: keeps[h.IntN(len(keeps))]}
		p.Name = fmt.Sprintf("v%d-%d", p.Version, p.Keep)
		h.policies = append(h.policies, p)
	}
	return h
}

func (h *history) note(format string, args ...any) {
	h.events = append(h.events, fmt.Sprintf(format, args...))
}

// agree ends the test unless the hosts and the model have the same result.
func (h *history) agree(what string, got, want any) {
	h.t.Helper()
	if got != want {
		h.t.Fatalf("table %s: %s is %+v, and in the model %+v, after:\n%s", h.layout.Name(), what,
			got, want, strings.Join(h.events, "\n"))
	}
}

// hasPassed reports whether a call has passed. It ends the test unless a failure is a refusal.
func (h *history) hasPassed(err error) bool {
	h.t.Helper()
	if !errors.Is(err, kvtable.ErrSchema) {
		must(h.t, err)
	}
	return err == nil
}

func (h *history) newProcess() *process {
	policy := h.policies[0] // a story begins with its first program
	if h.model.Ranks != 0 {
		policy = h.policies[h.IntN(len(h.policies))]
	}
	return &process{policy, declare(h.layout.Name(), policy)}
}

func (h *history) stop(host int) {
	h.hasWritten = false
	if p := h.running[host]; p != nil {
		h.note("%s ends on host %d", p.Name, host)
		h.running[host] = nil
	}
}

func (h *history) start(host int) {
	p := h.newProcess()
	h.note("%s starts on host %d", p.Name, host)
	hasPassed := h.hasPassed(p.table.Prepare(h.t.Context(), h.hosts.Node(host)))
	h.followWorkBeforeStart()
	// The model's stories add no Expires that says "never", so it lets any record refuse a start.
	// The rule counts only one that would get a time.
	exists := h.model.Exists
	h.model.Exists = exists && p.Expiry(h.model.Token) != deploymodel.Never
	h.agree("the start's verdict", hasPassed, h.model.Start(p.Policy))
	h.model.Exists = exists
	if hasPassed {
		h.running[host] = p
	}
}

// followWorkBeforeStart lets the model's processes work before a start, if the real ones have. They
// may or may not get to it between the end of one process and the start of the next.
func (h *history) followWorkBeforeStart() {
	worked := h.model
	for _, p := range h.roster() {
		worked.Work(p, h.roster())
	}
	if worked != h.model && h.state().Token == worked.Token {
		h.model = worked
		h.hasWritten = true // a check of the new process may have come before that write
		h.note("all work before that start, which leaves %+v", h.model)
	}
}

// act lets half a day pass, or lets a process write, or does nothing.
func (h *history) act() {
	h.hasWritten = false
	host := h.IntN(clients + 1)
	p := h.running[host]
	if host == 0 { // a program that has run before, or a tool, skips Prepare
		p = h.newProcess()
		if !h.model.OnlyReads(p.Policy) && h.model.Ranks>>p.Rank()&1 == 0 {
			p = nil
		}
	}
	switch event := h.IntN(4); {
	case event == 0:
		h.halfDay()
	case event > 1 && p != nil:
		h.write(host, p)
	}
}

func (h *history) write(host int, p *process) {
	h.hasWritten = true
	renews := !h.model.Exists || h.IntN(2) == 0
	h.note("%s writes on host %d; it renews: %t", p.Name, host, renews)
	write := p.touch
	if renews {
		write = p.renew
	}
	err := h.hosts.Node(host).Transact(h.t.Context(), write)
	h.agree("the write's verdict", h.hasPassed(err), h.model.Write(p.Policy, renews))
}

func (h *history) halfDay() {
	h.note("12 hours pass")
	h.age(halfDay)
	h.model.Age++
	if h.model.Age >= h.model.Expiry {
		h.model.Token = deploymodel.Token{}
	}
}

func (h *history) roster() (all []deploymodel.Policy) {
	for _, p := range h.running {
		if p != nil {
			all = append(all, p.Policy)
		}
	}
	return all
}

// hasRivals reports whether two functions with one rank run. Either may make the pass, and the
// other one's check may have come before that.
func (h *history) hasRivals() bool {
	all := h.roster()
	return len(all) == 2 && all[0].Rank() == all[1].Rank() && all[0] != all[1]
}

// work lets all processes of the model work, and compares what is stored. The hosts have done so by
// themselves, and withChecks has each of their processes run a check too.
func (h *history) work(withChecks bool) {
	for host, p := range h.running {
		if p != nil && withChecks {
			_, err := p.table.Check(h.t.Context(), h.hosts.Node(host))
			must(h.t, err)
		}
	}
	for range 2 { // the second time lengthens what a rival's pass has given
		for _, p := range h.roster() {
			h.model.Work(p, h.roster())
		}
	}
	h.note("all work, which leaves %+v", h.model)
	h.agree("what is stored", h.state(), h.model)
	h.age(0)
}
