package main

import (
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/bench/member"
)

// faultWork is a work on three hosts under a fault that stays. Each has clusters of its own.
type faultWork struct {
	name, title string
	family      string // what stands for it in -what
	lasting     time.Duration
	stores      []string
	config      func(store string) member.Config
	distances   [member.Hosts]time.Duration // round trips from each host to the next
	direct      bool                        // the hosts have no proxies between them
	measure     func(*trial, context.Context) (figures, error)
	targets     []target
	shown       []string // its figures in the summary
}

// The figures of these works.
const (
	healthyP50, healthyP99 = "healthy p50 ms", "healthy p99 ms"
	lateP50, lateP99       = "p50 ms", "p99 ms" // from second 6 on
	stillFigure            = "stood still %"
	longestFigure          = "longest pause s"
	pausesFigure           = "pauses"
	resumedFigure          = "writes go on after s"
	readFigure, txnFigure  = "read p50 ms", "transaction p50 ms"
	failoversFigure        = "failovers"
	handOversFigure        = "hand-overs"
	wholeFigure            = "all in sync %"
)

// role says which host gets sick.
type role int

const (
	aReplica   role = iota // it leads neither the writes nor the voters
	thePrimary             // it leads both
	theVoter               // it leads the voters, and in Hessonite not the writes
)

// fault makes a host sick.
type fault func(t *trial, host int) error

func slowLink(by time.Duration) fault {
	return func(t *trial, host int) error { t.links.setAll(host, link{roundTrip: by}); return nil }
}

func flappingLink(t *trial, host int) error {
	t.links.setAll(host, link{flaps: time.Now()})
	return nil
}

func closedPort(t *trial, host int) error { t.links.closePort(host); return nil }

func slowFlush(by time.Duration) fault {
	return func(t *trial, host int) error {
		_, err := t.hosts.members[host].ask(member.Order{Do: member.SlowFlushes, Lasting: by})
		return err
	}
}

func fullDisk(t *trial, host int) error {
	_, err := t.hosts.members[host].ask(member.Order{Do: member.FillDisk})
	return err
}

func unflushed(string) member.Config { return member.Config{} }
func flushed(string) member.Config   { return member.Config{Flush: true} }
func onOwnDisk(string) member.Config { return member.Config{OwnDisk: true} }

// byDefault is each store's default. Hessonite's voters flush in any case.
func byDefault(store string) member.Config { return member.Config{Flush: store == laneEtcd} }

func faultWorks() []faultWork {
	const ms, forever = time.Millisecond, 1000 * time.Hour
	var all []faultWork
	add := func(
		name, title string, who role, f fault, config func(string) member.Config,
		judge func(*faultWork),
	) {
		w := faultWork{name: name, title: title, config: config,
			measure: func(t *trial, ctx context.Context) (figures, error) {
				return t.sicken(ctx, who, f)
			}}
		judge(&w)
		all = append(all, w)
	}
	for _, by := range []time.Duration{20 * ms, 200 * ms} {
		n := by.Milliseconds()
		add(fmt.Sprintf("replica-link-%dms", n), fmt.Sprintf("a replica's link is %d ms slower", n),
			aReplica, slowLink(by), unflushed, wantSpeed)
		add(fmt.Sprintf("replica-flush-%dms", n),
			fmt.Sprintf("a replica's flush is %d ms slower", n),
			aReplica, slowFlush(by), flushed, wantSpeed)
	}
	add("replica-hung", "a replica's disk hangs", aReplica, slowFlush(forever), flushed, wantMotion)
	add("replica-flaps", "a replica's link flaps", aReplica, flappingLink, unflushed, wantMotion)
	add("primary-hung", "the primary's disk hangs",
		thePrimary, slowFlush(forever), flushed, wantReturn)
	add("primary-full", "the primary's disk is full", thePrimary, fullDisk, onOwnDisk, wantReturn)
	add("primary-port", "the primary's port is closed",
		thePrimary, closedPort, unflushed, wantReturn)
	add("voter-300ms", "the leading voter's flush takes 300 ms",
		theVoter, slowFlush(300*ms), byDefault, wantOnePause)
	add("voter-2s", "the leading voter's flush takes 2 s",
		theVoter, slowFlush(2000*ms), byDefault, wantOnePause)
	all = append(all, regionsWork("regions-sidelined", "with SidelineFar", true),
		regionsWork("regions-in-sync", "without SidelineFar", false))
	for i := range all {
		w := &all[i]
		w.family = "faults"
		w.lasting = time.Minute
		w.stores = []string{laneKV, laneEtcd}
	}
	return append(all, healthyWork())
}

func wantSpeed(w *faultWork) {
	w.shown = []string{healthyP50, lateP50, healthyP99, lateP99}
	for _, pair := range [][2]string{{lateP50, healthyP50}, {lateP99, healthyP99}} {
		w.targets = append(w.targets, target{text: "kv, sick beside healthy", limit: 1.5,
			atMost: true, of: ref{w.name, laneKV, pair[0]}, per: ref{w.name, laneKV, pair[1]}})
	}
}

func wantMotion(w *faultWork)   { w.bound(stillFigure, 2, true) }
func wantReturn(w *faultWork)   { w.bound(resumedFigure, 3, true); w.bound(longestFigure, 3, true) }
func wantOnePause(w *faultWork) { w.bound(pausesFigure, 1, true); w.bound(longestFigure, 3, true) }

// bound adds a target for a figure of Hessonite by itself.
func (w *faultWork) bound(figure string, limit float64, atMost bool) {
	w.shown = append(w.shown, figure)
	w.targets = append(w.targets, target{text: "kv, " + figure, of: ref{w.name, laneKV, figure},
		limit: limit, atMost: atMost})
}

// regionsWork has its clients on host 0, which is 30 ms from host 1 and 150 ms from host 2.
func regionsWork(name, title string, sidelineFar bool) faultWork {
	const ms = time.Millisecond
	write := beside(name, laneKV, laneEtcd, lateP50, 1)
	write.atMost, write.onlyTells = true, !sidelineFar
	return faultWork{name: name, title: "regions 30, 80 and 150 ms apart, " + title,
		distances: [...]time.Duration{30 * ms, 80 * ms, 150 * ms},
		config: func(string) member.Config {
			return member.Config{Regions: true, SidelineFar: sidelineFar}
		},
		measure: (*trial).regions, targets: []target{write},
		shown: []string{lateP50, lateP99, readFigure, txnFigure}}
}

func healthyWork() faultWork {
	w := faultWork{name: "healthy", title: "full write load on three healthy hosts",
		lasting: time.Hour, stores: []string{laneKV}, direct: true, measure: (*trial).healthy,
		config: func(string) member.Config { return member.Config{Entries: 300_000} }}
	w.bound(failoversFigure, 0, true)
	w.bound(handOversFigure, 0, true)
	w.bound(wholeFigure, 99, false)
	return w
}

// work describes w for the results. Its lanes cannot run by themselves.
func (w *faultWork) work() *work {
	return &work{name: w.name, title: w.title, targets: w.targets, lanes: w.stores}
}
