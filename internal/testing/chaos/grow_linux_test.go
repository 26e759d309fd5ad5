package chaos

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var (
	growEntries = flag.Int("entries", 0, "how many entries TestHostsGrow fills in (0: a few)")
	growClients = flag.Int("clients", 3, "how many clients work in the founders of TestHostsGrow")
	growPause   = flag.Duration("pause", 40*time.Millisecond, "of such a client after each write")
	growKills   = flag.Int("kills", 1, "how many times TestHostsGrow kills a host")
	growAtMost  = flag.Int("phasekills", 1, "how many of these kills one phase has at most")
	growCalm    = flag.Duration("calm", time.Second, "how long TestHostsGrow works without growth")
	growRace    = flag.Bool("racehosts", false, "-race applies to the hosts of TestHostsGrow too")
	growGone    = flag.Duration("gone", 0,
		"GoneAfter in TestHostsGrow; if set, some killed hosts stay down until they are replaced")
)

const fewEntries = 3000

// growthPhase is one change of a cycle. views is about how many views it takes.
type growthPhase struct {
	name         string
	hosts, views int
}

// growthPhases returns the changes of a cycle, and how many hosts they need.
func growthPhases() (phases []growthPhase, hosts int) {
	phases = []growthPhase{
		{"a fourth host", 4, 75},
		{"a fifth host", 5, 70},
		{"back to four", 4, 60},
		{"back to three", 3, 50},
	}
	if testkit.BySize(false, false, true) || rig.FlagGiven("entries", "kills") {
		return phases, 5
	}
	return []growthPhase{phases[0], phases[3]}, 4
}

// cycle takes one new cluster through all phases. Groups do not merge, so a cluster that has been
// through them would not split again.
type cycle struct {
	*growingSite
	rnd     *rand.Rand
	kills   []kill // that this phase has yet to see, the earliest first
	phases  []phase
	outages []period                   // from a kill until the copies were back
	mended  map[string][]time.Duration // their lengths in all cycles, by what became of the host
}

// Three hosts with Spread are filled. A fourth and a fifth come, and are drained again, while
// clients work in all of them. No request fails, nothing acknowledged is lost, and each host leads
// its share. In each phase hosts may be killed; cycles are played until -kills are done. The
// smaller sizes leave out the fifth host.
//
// With -artifacts the hosts' logs and directories are kept.
func TestHostsGrow(t *testing.T) {
	t.Parallel()
	seed, mended := seed(t), map[string][]time.Duration{}
	entries := cmp.Or(*growEntries, fewEntries)
	arg := hostArg{
		Spread: true, SplitFloor: min(int64(entries)*entryBytes/50, 16<<20), GoneAfter: *growGone,
	}
	if *growEntries == 0 {
		arg.Patience = time.Minute // the default run has to pass on an overloaded machine
	}
	phases, hosts := growthPhases()
	program, perCycle := hostBinary(t), len(phases)*max(1, *growAtMost)
	for n := 0; n == 0 || n*perCycle < *growKills; n++ {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			c := cycle{
				growingSite: newGrowingSite(t, hosts, entries, arg),
				rnd:         rand.New(rand.NewPCG(seed, uint64(n))), mended: mended,
			}
			for _, p := range c.procs {
				p.program = program
			}
			c.play(phases, min(perCycle, *growKills-n*perCycle))
		})
	}
	for _, fate := range slices.Sorted(maps.Keys(mended)) {
		t.Logf("from SIGKILL until all groups have their copies, host %s: %s",
			fate, spread(mended[fate]))
	}
}

// hostBinary returns this test binary without the race detector. With it, thirty nodes on a small
// or busy machine cannot keep their leases.
func hostBinary(t *testing.T) string {
	info, ok := debug.ReadBuildInfo()
	race := debug.BuildSetting{Key: "-race", Value: "true"}
	if *growRace || !ok || !slices.Contains(info.Settings, race) {
		return os.Args[0]
	}
	path := filepath.Join(t.TempDir(), "host")
	build := exec.CommandContext(t.Context(),
		"go", "test", "-c", "-race=false", "-vet=off", "-o", path)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", build, err, out)
	}
	return path
}

func (c *cycle) play(phases []growthPhase, kills int) {
	defer c.noErrors()
	c.add(0, 1, 2)
	began := c.until("the founding", survey.idle).at
	// One batch may be much of a small cluster. Groups would split for that, before their time.
	must(c.t, c.procs[0].call("Pause", true, new(int), c.patience()))
	c.fill()
	c.t.Logf("%d entries are filled in after %.1f s", c.entries, time.Since(began).Seconds())
	c.beginClients()
	c.measure("no growth", founders, func() survey {
		time.Sleep(*growCalm)
		return c.until("an idle cluster", survey.idle)
	})
	must(c.t, c.procs[0].call("Pause", false, new(int), c.patience()))
	for i, turn := range c.rnd.Perm(len(phases)) {
		p := phases[i]
		for ; turn < kills; turn += len(phases) {
			c.kills = append(c.kills, c.drawKill(p.views))
		}
		slices.SortFunc(c.kills, func(a, b kill) int { return cmp.Compare(a.view, b.view) })
		c.measure(p.name, p.hosts, func() survey { return c.resize(p.hosts) })
	}
	must(c.t, c.onAll(func(_ int, p *proc) error {
		return p.call("End", 0, new(int), c.patience())
	}))
	c.rest(survey.idle)
	c.judge()
	c.nothingLost()
}

// beginClients shares the clients out among the founders. Each later host brings one more.
func (c *cycle) beginClients() {
	clients := *growClients + len(c.procs) - founders
	for id := range clients {
		host := id % founders
		if id >= *growClients {
			host = founders + id - *growClients
		}
		c.load[host] = append(c.load[host], Client{
			ID: id, Keys: max(32, c.entries/100/clients), Pause: *growPause,
			Dir: c.procs[host].arg.Dir,
		})
	}
	must(c.t, c.onAll(func(i int, p *proc) error {
		return p.call("Begin", c.load[i], new(int), c.patience())
	}))
}

func (c *cycle) measure(name string, hosts int, do func() survey) {
	copied := c.copied()
	p := phase{name: name, hosts: hosts, before: c.look()}
	c.t.Logf("%s, view %d: %s", p.before.at.Format(timeOfDay), p.before.view.Version, name)
	p.after = do()
	p.copied = c.copied() - copied
	c.phases = append(c.phases, p)
}

// resize adds or drains one host, so that there are so many.
func (c *cycle) resize(hosts int) survey {
	if hosts > len(c.up) {
		c.add(hosts - 1)
		return c.rest(func(now survey) bool {
			return c.strike(now, hosts) && now.isEven(hosts)
		})
	}
	p := c.procs[hosts]
	after := c.rest(func(now survey) bool {
		// A host that was gone for a while comes back as a new one, and is drained again.
		var drained bool
		if info, listed := now.view.Hosts[p.id()]; listed && (!info.Draining || now.idle()) {
			must(c.t, c.procs[0].call("Drain", p.id(), &drained, c.patience()))
		}
		return c.strike(now, hosts) && drained && now.isEven(hosts)
	})
	must(c.t, p.call("End", 0, new(int), c.patience()))
	cmd := p.cmd
	p.signal(syscall.SIGTERM)
	must(c.t, p.gone())
	if c.isDown(hosts); !cmd.ProcessState.Success() {
		c.t.Errorf("%s was drained, and has ended with %v", p.id(), cmd.ProcessState)
	}
	return after
}

// isEven reports whether each of so many hosts leads its share, within 25 %.
func (s survey) isEven(hosts int) bool {
	led, _ := s.shares(hosts)
	return slices.Min(led) >= 75 && slices.Max(led) <= 125
}

// kill is a SIGKILL that is to come. Its moment is counted in views, because by the clock it would
// hardly ever meet the short steps of a move.
type kill struct {
	view      uint64
	delay     time.Duration // after that view
	host      int           // modulo the hosts that run
	staysDown bool
}

func (c *cycle) drawKill(views int) kill {
	aCopy := lookEvery + time.Duration(c.entries)*2*time.Microsecond
	return kill{
		view:  c.look().view.Version + 1 + uint64(c.rnd.IntN(views)),
		delay: time.Duration(c.rnd.Int64N(int64(aCopy))) >> c.rnd.IntN(8),
		host:  c.rnd.Int(), staysDown: c.rnd.IntN(2) == 0 && *growGone > 0,
	}
}

// strike kills a host when the moment has come, or the phase ends without it. It then waits until
// the copies and the host are back. It reports whether all kills were over before now.
func (c *cycle) strike(now survey, hosts int) bool {
	if len(c.kills) == 0 {
		return true
	}
	k := c.kills[0]
	ended := now.idle() && now.isEven(hosts) && now.leaders() == hosts
	if now.view.Version < k.view && !ended {
		return false
	}
	time.Sleep(k.delay)
	host, fate, at := k.host%len(c.up), "restarted at once", time.Now()
	c.kills = c.kills[1:]
	c.procs[host].kill()
	c.isDown(host)
	c.t.Logf("  %s, view %d: n%d is killed", at.Format(timeOfDay), now.view.Version, host+1)
	if k.staysDown && (hosts > founders || host >= hosts) { // otherwise its copies have no place
		fate = fmt.Sprintf("stayed down (GoneAfter %v)", *growGone)
		defer c.add(host)
	} else {
		c.add(host)
	}
	whole := c.until("the copies", survey.whole)
	for i := range c.kills { // the views of the repair did not advance the phase
		c.kills[i].view += max(whole.view.Version, now.view.Version) - now.view.Version
	}
	end := whole.at
	c.t.Logf("  it %s; all groups have their copies after %.1f s", fate, end.Sub(at).Seconds())
	c.outages = append(c.outages, period{at, end})
	c.mended[fate] = append(c.mended[fate], end.Sub(at))
	return false
}

// leaders counts the hosts that lead a group.
func (s survey) leaders() int {
	hosts := map[string]bool{}
	for _, g := range s.view.Groups {
		hosts[g.Primary.Node.Host()] = true
	}
	return len(hosts)
}

// judge reports the phases, and verifies that only kills have left writes in doubt.
func (c *cycle) judge() {
	var acks []ack
	for _, client := range slices.Concat(c.load...) {
		acks = append(acks, client.acks(c.t)...)
	}
	for _, p := range c.phases {
		p.report(c.t, acks)
	}
	byKill := 0
	for _, a := range acks {
		switch {
		case !a.Doubted:
		case slices.ContainsFunc(c.outages, a.during):
			byKill++
		default:
			c.t.Logf("a Set at %s had an unknown outcome, and no host was killed; it took %v",
				time.Unix(0, a.Began).Format(timeOfDay), a.Took)
			if *growEntries > 0 { // on an overloaded machine primaries hang by themselves
				c.t.Fail()
			}
		}
	}
	c.t.Logf("%d plain Sets had an unknown outcome after a kill, and were sent again", byKill)
}
