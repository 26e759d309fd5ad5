package main

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/bench/member"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestFaultWorks(t *testing.T) { smokeFaults(t, laneKV) }

// smokeFaults runs works for a moment, and renders their figures. It judges none of them.
func smokeFaults(t *testing.T, store string) {
	dir := filepath.Join(t.TempDir(), "page")
	o := options{stores: store, runs: 1, scale: 0.001, parallel: 3, lasting: time.Second,
		results: dir + ".json"}
	o.what = testkit.BySize("replica-link-200ms", "replica-link-200ms,voter-2s", "faults,healthy")
	c, err := o.chosen()
	must(t, err)
	list := c.faults
	kept := &results{Works: map[string]*measured{}}
	must(t, o.measureFaults(t.Context(), list, kept))
	empty := "<!-- internal/bench -render writes this table of faults -->\n" +
		"<!-- end of the table -->\n"
	must(t, os.WriteFile(dir+".md", []byte(empty), 0o600))
	must(t, kept.render(dir))
	page, err := os.ReadFile(dir + ".md")
	must(t, err)
	if !strings.Contains(string(page), "| A replica's link is 200 ms slower | healthy p50 ms |") {
		t.Errorf("the page is:\n%s", page)
	}
	for _, w := range list {
		for _, figure := range w.shown {
			if _, ok := kept.of(ref{w.name, store, figure}); !ok && kept.Works[w.name] != nil {
				t.Errorf("%s lacks the figure %q", w.name, figure)
			}
		}
	}
}

func TestTimeline(t *testing.T) {
	const ms = time.Millisecond
	l := timeline{span: 20 * time.Second}
	// A write ends every 50 ms, except in these gaps. Only the last follows 5 s of steady writes.
	gaps := map[time.Duration]time.Duration{
		500 * ms: 2000 * ms, 3000 * ms: 500 * ms, 4000 * ms: 200 * ms, 15_000 * ms: 300 * ms}
	for at := 50 * ms; at < l.span; at += max(gaps[at], 50*ms) {
		l.calls = append(l.calls, member.Call{Began: at - 2*ms, Ended: at})
	}
	for range 10 {
		l.calls = append(l.calls, member.Call{Began: 3100 * ms, Ended: 3101 * ms, Failed: true})
	}
	want := figures{stillFigure: 15, longestFigure: 2, pausesFigure: 3, resumedFigure: 3.5,
		"errors": 10}
	if got := l.pauseFigures(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if p50, p99 := l.latency(0.5), l.latency(0.99); p50 != 2 || p99 != 10_000 {
		t.Errorf("the latencies are %g and %g ms", p50, p99)
	}
	if got := (timeline{span: l.span}).pauseFigures(); got[resumedFigure] != 20 {
		t.Errorf("without any write: %v", got)
	}
}

func TestChronicle(t *testing.T) {
	group := func(e cluster.Epoch, kind cluster.TransitionKind, c cluster.Ailment) cluster.Group {
		return cluster.Group{Epoch: e, Transition: cluster.Transition{Kind: kind},
			Members: []cluster.Member{{MemberID: cluster.MemberID{Node: "h2"},
				InSync: c == cluster.Well, Health: cluster.Health{Sidelined: c}}}}
	}
	c := newChronicle(group(1, cluster.NoTransition, cluster.Well), "h0")
	c.sees(group(1, cluster.HandOver, cluster.Well))
	c.sees(group(2, cluster.NoTransition, cluster.SlowDisk))
	c.sees(group(2, cluster.Failover, cluster.SlowDisk))
	c.sees(group(3, cluster.NoTransition, cluster.Well))
	for _, leader := range []string{"", "h0", "h1", "h1"} {
		c.seesLeader(leader)
	}
	if c.HandOvers != 1 || c.Failovers != 1 || c.Sidelinings != 1 || c.VoterChanges != 1 ||
		!strings.Contains(strings.Join(c.Events, "\n"), "h2 is sidelined: slow disk") {
		t.Errorf("%+v", c.History)
	}
}
