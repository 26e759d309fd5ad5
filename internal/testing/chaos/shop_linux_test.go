package chaos

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	shop "github.com/hessonite/kv/examples/shop/store"
	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var shopKills = flag.Int("shop", testkit.BySize(0, 0, 20),
	"how many times TestShopGrows kills a host (0: it does not run)")

// shopEntries is more than the shop will hold. It gives each phase 11 minutes, because a host that
// was starved keeps all groups in their places for a minute.
const shopEntries = 1_000_000

// The shop of examples/shop grows from three hosts to five and back, under 32 clients, while hosts
// are killed. No request through a host that stays up fails, and every report has the right total.
// In the end the shop has exactly the transfers that were acknowledged, each once in the balances.
//
// It takes the whole machine, so it does not run in parallel. Without the tag long it leaves out
// the fifth host. With -artifacts the hosts' logs and directories are kept.
func TestShopGrows(t *testing.T) {
	if *shopKills == 0 {
		t.Log("run it with -tags=long, or with -shop 2")
		return
	}
	arg := hostArg{Spread: true, SplitFloor: customers * entryBytes / 20}
	if !rig.FlagGiven("shop") {
		arg.Patience = time.Minute // the default run has to pass on an overloaded machine
	}
	seed, program := seed(t), hostBinary(t)
	phases, hosts := growthPhases()
	c := cycle{
		growingSite: newGrowingSite(t, hosts, shopEntries, arg),
		rnd:         rand.New(rand.NewPCG(seed, 0)), mended: map[string][]time.Duration{},
	}
	for _, p := range c.procs {
		p.program = program
	}
	clients := &shopClients{t: t, procs: c.procs}
	defer clients.end()

	c.add(0, 1, 2)
	c.until("the founding", survey.idle)
	clients.openAccounts()
	clients.begin(seed)
	c.measure("three hosts", founders, func() survey {
		time.Sleep(5 * time.Second)
		return c.look()
	})
	c.growWithKills(phases, *shopKills)
	clients.end()

	clients.checkLedger(c.rnd)
	c.until("the last intents and decisions to go", c.noLeftovers)
	clients.logFigures(c.phases)
	t.Logf("%d kills; until all groups had their copies: %s",
		len(c.outages), spread(c.mended["restarted at once"]))
}

// growWithKills plays the phases, and shares the kills out among them.
func (c *cycle) growWithKills(phases []growthPhase, kills int) {
	for i, p := range phases {
		for turn := i; turn < kills; turn += len(phases) {
			k := c.drawKill(p.views)
			k.delay %= lookEvery // the groups are small, and move quickly
			c.kills = append(c.kills, k)
		}
		slices.SortFunc(c.kills, func(a, b kill) int { return cmp.Compare(a.view, b.view) })
		c.measure(p.name, p.hosts, func() survey { return c.resize(p.hosts) })
	}
}

func (c *cycle) noLeftovers(survey) bool {
	left := make([]int, len(c.procs))
	must(c.t, c.onAll(func(i int, p *proc) error {
		return p.call("Leftovers", 0, &left[i], c.patience())
	}))
	return slices.Max(left) == 0
}

// checkLedger compares the stored transfers and the balances with what was acknowledged.
func (c *shopClients) checkLedger(rnd *rand.Rand) {
	acked, balances := map[string]shop.Transfer{}, map[string]int64{}
	for n := range customers {
		balances[accountID(n)] = opening
	}
	for _, note := range c.transfers {
		acked[note.ID] = note.Value
		balances[note.Value.From] -= note.Value.Amount
		balances[note.Value.To] += note.Value.Amount
	}
	var report shop.Report
	must(c.t, c.procs[0].call("Balances", 0, &report, 2*shopTimeout))
	if !maps.Equal(report.Balances, balances) {
		c.t.Error("the balances are not those that the acknowledged transfers lead to")
	}
	for after, more := "", true; more; {
		var page []Payment
		must(c.t, c.procs[rnd.IntN(founders)].call("Payments", after, &page, 2*shopTimeout))
		for _, p := range page {
			if p.ID <= after || p.Value != acked[p.ID] {
				c.t.Fatalf("%v is stored after %q, and %v was acknowledged", p, after, acked[p.ID])
			}
			after = p.ID
			delete(acked, p.ID)
		}
		more = len(page) > 0
	}
	if len(acked) > 0 {
		c.t.Errorf("%d acknowledged transfers are lost: %.300s", len(acked), fmt.Sprint(acked))
	}
}

func (c *shopClients) logFigures(phases []phase) {
	for _, p := range phases {
		during := period{p.before.at, p.after.at}
		c.t.Logf("%s: %.0f s, then %d groups\n%s",
			p.name, during.length().Seconds(), len(p.after.view.Groups), c.figures(during))
	}
	c.t.Logf("in all:\n%s", c.figures(period{to: time.Now()}))
}

// figures describes the requests that began in a period.
func (c *shopClients) figures(p period) string {
	has := func(q period) bool { return !q.from.Before(p.from) && q.from.Before(p.to) }
	var transfers, reports []time.Duration
	across, resent, existed, snapshots := 0, 0, 0, 0
	for _, note := range c.transfers {
		if !has(note.period) {
			continue
		}
		transfers = append(transfers, note.length())
		if note.Across {
			across++
		}
		if note.resent {
			resent++
		}
		if note.Exists {
			existed++
		}
	}
	for _, note := range c.reports {
		if has(note.period) {
			reports, snapshots = append(reports, note.length()), snapshots+note.tries
		}
	}
	return fmt.Sprintf("transfers: %s\n"+
		"%d were across groups; %d lost their host and were sent again, %d needlessly\n"+
		"reports: %s; from %d calls of Snapshot",
		latencies(transfers), across, resent, existed, latencies(reports), snapshots)
}
