package chaos

import (
	"context"
	"flag"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv"
	shop "github.com/hessonite/kv/examples/shop/store"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
)

var shopRestores = flag.Int("restores", testkit.BySize(0, 0, 10),
	"to how many moments TestShopIsArchived restores (0: it does not run)")

// Three hosts keep an archive with default options, under the shop's transfers. A fourth joins, so
// groups split. Then the host that keeps the archive, and leads a group, is killed. kvctl restores
// moments from before, between and after. Each has the exact sum, all transfers that were
// acknowledged before its cut, and none that began after it.
func TestShopIsArchived(t *testing.T) {
	if *shopRestores == 0 {
		t.Log("run it with -tags=long, or with -restores 10")
		return
	}
	arg := hostArg{Spread: true, SplitFloor: customers * entryBytes / 20, Patience: time.Minute,
		Archive: t.TempDir()}
	site, program := newGrowingSite(t, founders+1, shopEntries, arg), hostBinary(t)
	for _, p := range site.procs {
		p.program = program
	}
	clients := &shopClients{t: t, procs: site.procs}
	defer clients.end()
	site.add(0, 1, 2)
	site.until("the founding", survey.idle)
	clients.openAccounts()
	opened := time.Now()
	clients.begin(seed(t))

	archive := shopArchive{t: t, dir: arg.Archive, site: site}
	archive.awaitCuts(1 + *shopRestores/3)
	groups := len(site.look().view.Groups)
	site.add(founders)
	site.until("a split", func(s survey) bool { return len(s.view.Groups) > groups })
	archive.awaitCuts(*shopRestores / 3)
	archive.killHolder()
	archive.awaitCuts(1 + *shopRestores/3)
	clients.end()
	for _, p := range site.procs {
		p.kill()
	}

	cuts := archive.cutsSince(opened.Add(time.Second))
	archive.logLosses(cuts)
	if len(archive.describe(cuts[0]).Groups) >= len(archive.describe(cuts[len(cuts)-1]).Groups) {
		t.Error("there is no split between the cuts")
	}
	kvctl := filepath.Join(t.TempDir(), "kvctl")
	archive.command("go", "build", "-C", "../../..", "-o", kvctl, "./cmd/kvctl")
	for i := range *shopRestores {
		m := cuts[i*(len(cuts)-1)/max(*shopRestores-1, 1)]
		archive.checkRestore(kvctl, m, clients.transfers)
	}
}

type shopArchive struct {
	t    *testing.T
	dir  string
	site *growingSite
}

func (a shopArchive) cutsSince(since time.Time) []kvarchive.Moment {
	all, err := kvarchive.Moments(a.t.Context(), kvarchive.Dir(a.dir))
	must(a.t, err)
	return slices.DeleteFunc(all, func(m kvarchive.Moment) bool { return m.Time.Before(since) })
}

func (a shopArchive) awaitCuts(n int) {
	since := time.Now()
	a.site.until("cuts", func(survey) bool { return len(a.cutsSince(since)) >= n })
}

// killHolder first makes sure that the host leads a group. It strikes shortly before the next cut.
func (a shopArchive) killHolder() {
	var status kv.ArchiveStatus
	due := func() bool {
		cuts := a.cutsSince(time.Time{})
		return time.Since(cuts[len(cuts)-1].Time) > 8*time.Second
	}
	a.site.until("a holder that leads", func(s survey) bool {
		must(a.t, a.site.procs[0].call("Archive", 0, &status, time.Minute))
		for _, g := range s.view.Groups {
			if g.Primary.Node.Host() == status.Holder && due() {
				return true
			}
		}
		return false
	})
	host := slices.IndexFunc(a.site.procs, func(p *proc) bool { return p.id() == status.Holder })
	a.site.procs[host].kill()
	a.site.isDown(host)
	a.t.Logf("%s: %s is killed", time.Now().Format(timeOfDay), status.Holder)
	a.awaitCuts(1)
	a.site.add(host)
}

func (a shopArchive) describe(m kvarchive.Moment) kvarchive.Content {
	c, err := kvarchive.Describe(a.t.Context(), kvarchive.Dir(a.dir), m)
	must(a.t, err)
	return c
}

// logLosses reports how much a restore loses just before each cut.
func (a shopArchive) logLosses(cuts []kvarchive.Moment) {
	var losses []time.Duration
	for i, m := range cuts[1:] {
		losses = append(losses, m.Time.Sub(a.describe(cuts[i]).Began).Round(time.Second/10))
	}
	a.t.Logf("a restore loses at most %v; between each two cuts: %v", slices.Max(losses), losses)
}

func (a shopArchive) command(name string, args ...string) {
	if out, err := exec.CommandContext(a.t.Context(), name, args...).CombinedOutput(); err != nil {
		a.t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
}

func (a shopArchive) checkRestore(kvctl string, m kvarchive.Moment, acked []transferNote) {
	t := a.t
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	dir, peer := t.TempDir(), "a="+testport.Addr(t)
	a.command(kvctl, "restore", "-id", "a", "-peers", peer, "-dir", dir,
		"-at", m.Time.Format(time.RFC3339Nano), a.dir)
	h, err := kvhost.Open(ctx, kvhost.Options{Cluster: group, ID: "a", Dir: dir,
		Peers: []string{peer}, Node: kv.Options{Patience: time.Minute}})
	must(t, err)
	defer h.Close()
	must(t, h.Ready(ctx))
	store := shop.Store{Node: h.Node()}
	report, err := store.Report(ctx)
	must(t, err)
	found, err := shop.Page[shop.Transfer](ctx, store, shop.Transfers, "", len(acked)+1)
	must(t, err)

	restored, balances := map[string]bool{}, map[string]int64{}
	for n := range customers {
		balances[accountID(n)] = opening
	}
	for _, p := range found {
		restored[p.ID] = true
		balances[p.Value.From] -= p.Value.Amount
		balances[p.Value.To] += p.Value.Amount
	}
	if report.Total != customers*opening || !maps.Equal(report.Balances, balances) {
		t.Errorf("%v: the total is off by %d, or the balances do not fit the transfers",
			m.Time, report.Total-customers*opening)
	}
	content := a.describe(m)
	for _, note := range acked {
		if restored[note.ID] && !note.resent && note.from.After(m.Time) ||
			!restored[note.ID] && note.to.Before(content.Began) {
			t.Errorf("%v: transfer %s, from %v to %v, is restored: %v",
				m.Time, note.ID, note.from, note.to, restored[note.ID])
		}
	}
	t.Logf("%s: %d groups, %d transfers", m.Time.Format(timeOfDay), len(content.Groups), len(found))
}
