package main

import (
	"context"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/bench/member"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestMain(m *testing.M) {
	beMember()
	m.Run()
}

var must = testkit.Must

func TestHosts(t *testing.T) { smokeHosts(t, laneKV) }

// smokeHosts makes each kind of call on one tiny cluster, and kills its leader. The long size also
// starts the other clusters, but leaves out the heavy burdens, under which no call may succeed.
func smokeHosts(t *testing.T, store string) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	must(t, os.Chmod(filepath.Dir(tmp), 0o711)) // PostgreSQL does not run as root
	o := options{what: "hosts,local,list,transfer.,failover.", stores: store, runs: 1, scale: 0.001,
		seconds: 0.02, results: filepath.Join(t.TempDir(), "results.json")}
	o.what, o.seconds = o.what+",records-write.,records-list,jobs-rate.,jobs-lanes.,orders-one", 0.1
	o.what += ",orders-alone-one,orders-far-one,screens,bookings"
	long := testkit.BySize(false, false, true)
	if long {
		o.what, o.profiles = o.what+",flushed,large,transfer,busy-light", t.TempDir()
		o.what += ",uncached,copy"
	}
	c, err := o.chosen()
	must(t, err)
	list := c.onHosts
	for i := range list {
		if !long && list[i].peers == nil {
			list[i].setup = setup{entries: 1, size: 100}
			list[i].clients = 2
		}
	}
	must(t, o.measureHosts(ctx, list, &results{Works: map[string]*measured{}}))
	kept, err := readResults(o.results)
	must(t, err)
	for _, h := range list {
		if s, _ := kept.of(ref{h.name, store, h.figure()}); s.median > 0 != h.has(store) {
			t.Errorf("%s: %s is %g", h.name, h.figure(), s.median)
		}
	}
	if left, _ := filepath.Glob(tmp + "/kvbench*"); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	if long && store == laneKV {
		_, err := os.Stat(filepath.Join(o.profiles, "hosts-single.1.leader.prof"))
		must(t, err)
	}
}

// When the parent is killed, all that happens to its children is that their pipes end.
func TestMembersEndWithTheirParent(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, err := newScratch()
	must(t, err)
	hosts, err := s.start(ctx, member.Config{Store: laneKV, Entries: 10, Size: 100})
	must(t, err)
	defer func() { must(t, hosts.stop()) }()
	must(t, os.WriteFile(filepath.Join(s.dir, "file"), nil, 0o600))
	must(t, s.pipe.Close())
	for _, p := range hosts.members {
		must(t, p.in.Close())
		must(t, p.cmd.Wait())
	}
	must(t, s.janitor.Wait())
	if _, err := os.Stat(s.dir); !os.IsNotExist(err) {
		t.Errorf("the directory is still there: %v", err)
	}
}

func TestChosenWorks(t *testing.T) {
	for what, want := range map[string]string{
		"flushed,hosts-load": "hosts-load flushed-overwrite flushed-single",
		"list":               "list-cold list list-sorted",
		"list.":              "list",
	} {
		c, err := (&options{what: what}).chosen()
		must(t, err)
		var names []string
		for _, h := range c.onHosts {
			names = append(names, h.name)
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s chooses %q, want %q", what, got, want)
		}
	}
	if _, err := (&options{what: "hosts,none"}).chosen(); err == nil {
		t.Error("an unknown work was accepted")
	}
}

// runsOf is a work in which lanes have these runs of one figure.
func runsOf(figure string, lanes map[string][]float64) *measured {
	m := &measured{Scale: 1, Samples: map[string][]figures{}}
	for lane, runs := range lanes {
		m.Order = append(m.Order, lane)
		for _, v := range runs {
			m.Samples[lane] = append(m.Samples[lane], figures{figure: v})
		}
	}
	slices.Sort(m.Order)
	return m
}

func TestLead(t *testing.T) {
	// The ratios of the rates are 2, 0.5 and 3. The ratio of their medians would be 4.
	lanes := map[string][]float64{laneKV: {8, 4, 30}, laneEtcd: {4, 1, 2}, laneNATS: {2, 8, 10}}
	for figure, want := range map[string]float64{rateFigure: 2, pauseFigure: 0.25} {
		r := &results{Works: map[string]*measured{"w": runsOf(figure, lanes)}}
		if got, ok := r.lead(ref{"w", laneKV, figure}); !ok || got != want {
			t.Errorf("the lead in %s is %g, %v; want %g", figure, got, ok, want)
		}
	}
	alone := runsOf(rateFigure, map[string][]float64{laneKV: {1}})
	r := &results{Works: map[string]*measured{"w": alone}}
	if got, ok := r.lead(ref{"w", laneKV, rateFigure}); ok {
		t.Errorf("without a peer the lead is %g", got)
	}
}

func TestMergeKeepsOtherLanes(t *testing.T) {
	type lanes = map[string][]float64
	for name, c := range map[string]struct {
		add    bool
		origin origin
		want   lanes
	}{
		"replace":        {false, origin{scale: 1}, lanes{"a": {3}, "b": {2}}},
		"add":            {true, origin{scale: 1}, lanes{"a": {1, 3}, "b": {2}}},
		"another scale":  {true, origin{scale: 0.5}, lanes{"a": {3}}},
		"another commit": {true, origin{scale: 1, commit: "c"}, lanes{"a": {3}}},
		"another method": {false, origin{scale: 1, method: "m"}, lanes{"a": {3}}},
	} {
		r := &results{Works: map[string]*measured{"w": runsOf("x", lanes{"a": {1}, "b": {2}})}}
		m, want := runsOf("x", lanes{"a": {3}}), runsOf("x", c.want)
		for _, each := range []*measured{m, want} {
			each.Scale, each.Commit, each.Method = c.origin.scale, c.origin.commit, c.origin.method
		}
		want.Runs = 1
		if r.merge("w", m, c.add); !reflect.DeepEqual(r.Works["w"], want) {
			t.Errorf("%s: got %+v, want %+v", name, r.Works["w"], want)
		}
	}
}

func TestRounded(t *testing.T) {
	for v, want := range map[float64]string{
		0: "0", 0.0123: "0.012", 0.996: "1.0", 0.66: "0.66", 12.4: "12", 284: "284", 2045: "2,040",
		9999: "10,000", 22_149: "22,100",
	} {
		if got := rate(v); got != want {
			t.Errorf("%g is written %q, not %q", v, got, want)
		}
	}
}

// The chart and the table that users see come from the stored results, and from nowhere else.
func TestPagesShowTheStoredResults(t *testing.T) {
	const stored = "../.." + publishedDir
	r, err := readMeasured(stored + "/results.json")
	must(t, err)
	root := t.TempDir()
	must(t, os.MkdirAll(root+publishedDir, 0o700))
	pages := []string{publishedDir + ".md", "/README.md"}
	for _, file := range pages {
		page, err := os.ReadFile("../.." + file)
		must(t, err)
		emptied := generatedTable.ReplaceAll(page, []byte("$1$3"))
		must(t, os.WriteFile(root+file, emptied, 0o600))
	}
	must(t, r.render(root+publishedDir))
	for _, file := range append(pages, publishedDir+"/hosts.svg") {
		got, err := os.ReadFile("../.." + file)
		must(t, err)
		want, err := os.ReadFile(root + file)
		must(t, err)
		if string(got) != string(want) {
			t.Errorf("%s is out of date: go run . -render %s", file, stored)
		}
	}
}
