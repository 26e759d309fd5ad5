package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/bench/member"
)

// The lanes of the works on three hosts. betterPeer is no lane: in a target it stands for whichever
// peer was better in a run.
const laneKV, laneEtcd, laneNATS, betterPeer = "kv", "etcd", "nats", "the better peer"

// The figures by which these works are judged.
const rateFigure, pauseFigure, cpuFigure = "ops/s", "pause s", "cpu µs/op"

// clientsPerHost makes 48 clients in all.
const clientsPerHost = 16

// setup is a loaded cluster. In each run, the works with equal setups share one for each store.
type setup struct {
	entries, size  int
	cache          int           // bytes of kv's cache at scale 1; 0: its default
	warehouses     int           // of package orders
	roundTrip      time.Duration // that is added between the hosts
	flush, spread  bool
	records, alone bool   // as in member.Config
	screens        bool   // likewise
	bookings       bool   // likewise; the screens are then those of bookings
	only           string // the name of a work that leaves the cluster unfit for others
}

// where selects hosts by their role.
type where int

const (
	everywhere where = iota
	atLeader
	atFollower // at one of the two
)

// hostWork is a work for three processes, each of which embeds a store on disk.
type hostWork struct {
	name, title string
	setup       setup
	do          member.Kind // member.Outlast kills the leader first
	clients     int         // on each host; 0: clientsPerHost
	at          where
	keys        int // how many keys the clients choose from; 0: all entries
	screen      int // for member.ListScreen
	longer      int // a multiple of -seconds, if that is too short for this work
	busy        burden
	paced       bool     // the clients rest, and the figure is the median latency
	peers       []string // that have this work; nil: etcd and NATS
	noNATS      bool     // it has no such call
	want        float64  // the target for the lead over the better peer, if there is one
	wantP99     bool     // p99 must be no higher than the better peer's
	chart       panel
}

// panel is the name and the place of a work in the chart. Most works have none.
type panel struct {
	name  string
	place int
}

// burden is what the service does beside its calls.
type burden struct {
	do         member.Kind
	goroutines int // on each host
	at         where
}

// hostWorks are in the order in which they run. Sizes in titles are those at scale 1.
func hostWorks() []hostWork {
	plain := setup{entries: 300_000, size: 100}
	flushed := setup{entries: 60_000, size: 100, flush: true}
	large := setup{entries: 1_500_000, size: 1000}
	all := []hostWork{
		{name: "hosts-load", title: "load 300,000 entries of 100 bytes", setup: plain,
			do: member.Load, want: 2},
		{name: "hosts-overwrite", title: "overwrite 300,000 entries of 100 bytes", setup: plain,
			do: member.Overwrite, want: 3.5, chart: panel{"Write a key", 7}},
		{name: "hosts-single", title: "the same, one writer at a follower", setup: plain,
			do: member.Overwrite, clients: 1, at: atFollower, want: 1.2},
		{name: "hosts-counter", title: "add to one of 1,000 counters", setup: plain,
			do: member.Count, keys: 1000, want: 3},
		// This is the first work that reads the entries, so it finds none of them in a cache.
		{name: "list-cold", title: "list ten entries by their prefix, each for the first time",
			setup: plain, do: member.ListAll, chart: panel{"List by prefix, cold", 12}},
		{name: "list", title: "the same after all entries were read once", setup: plain,
			do: member.List, chart: panel{"List by prefix, warm", 11}},
		{name: "list-sorted", title: "the same in key order", setup: plain, do: member.ListSorted},
		{name: "hosts-read", title: "linearizable read", setup: plain,
			do: member.Read, noNATS: true, chart: panel{"Linearizable read", 10}},
		{name: "local-read", title: "read of any copy", setup: plain, do: member.ReadLocal},
		{name: "flushed-overwrite", title: "overwrite 60,000 entries, each write flushed",
			setup: flushed, do: member.Overwrite, want: 1.5, chart: panel{"Write a key, flushed", 8}},
		{name: "flushed-single", title: "the same, one writer at a follower", setup: flushed,
			do: member.Overwrite, clients: 1, at: atFollower, want: 1},
		{name: "large", title: "overwrite 1.5 million entries of 1 KB", setup: large,
			do: member.Overwrite, longer: 5, want: 2, wantP99: true},
	}
	return slices.Concat(all, transferWorks(), troubleWorks(), serviceWorks())
}

func transferWorks() []hostWork {
	one := setup{entries: 10_000, size: 100}
	spread := setup{entries: 10_000, size: 100, spread: true}
	all := []hostWork{
		{name: "transfer", title: "transfer between two of 10,000 accounts", setup: one,
			chart: panel{"Transaction", 9}},
		{name: "transfer-hot", title: "the same with ten accounts", setup: one, keys: 10},
		{name: "transfer-spread", title: "transfer with 10,000 accounts in three groups",
			setup: spread},
		{name: "transfer-spread-hot", title: "the same with ten accounts", setup: spread, keys: 10},
	}
	for i := range all {
		all[i].do, all[i].noNATS = member.Transfer, true
	}
	return all
}

// troubleWorks have one writer on each host, beside a busy service or after a kill.
func troubleWorks() []hostWork {
	busy := func(name, does string, b burden) hostWork {
		return hostWork{name: "busy-" + name, do: member.Overwrite, busy: b,
			title: fmt.Sprintf("write while %d goroutines %s", b.goroutines, does)}
	}
	all := []hostWork{
		busy("light", "compute on each host", burden{member.Compute, 4, everywhere}),
		busy("medium", "compute on each host", burden{member.Compute, 16, everywhere}),
		busy("heavy", "compute on each host", burden{member.Compute, 64, everywhere}),
		busy("alloc-medium", "allocate on each host", burden{member.Allocate, 16, everywhere}),
		busy("alloc-heavy", "allocate on each host", burden{member.Allocate, 64, everywhere}),
		busy("leader", "compute on the host that leads", burden{member.Compute, 64, atLeader}),
		busy("follower", "compute on one other host", burden{member.Compute, 64, atFollower}),
		{name: "failover", title: "from a kill of the leader to the next write",
			do: member.Outlast},
		{name: "failover-busy", title: "the same while 16 goroutines compute on each host",
			do: member.Outlast, busy: burden{member.Compute, 16, everywhere}},
	}
	for i := range all {
		w := &all[i]
		w.setup = setup{entries: 3000, size: 100, only: w.name}
		w.clients = 1
		w.longer = 5
	}
	return all
}

func allStores() []string { return []string{laneKV, laneEtcd, laneNATS, lanePostgres, laneSQLite} }

func (h *hostWork) has(store string) bool {
	if h.peers != nil {
		return store == laneKV || slices.Contains(h.peers, store)
	}
	return store == laneKV || store == laneEtcd || (store == laneNATS && !h.noNATS)
}

func (h *hostWork) figure() string {
	if h.do == member.Outlast {
		return pauseFigure
	} else if h.paced {
		return "p50 µs"
	} else if h.do == member.ListScreen {
		return cpuFigure
	}
	return rateFigure
}

// work describes h for the results.
func (h *hostWork) work() *work {
	w := &work{name: h.name, title: h.title}
	for _, store := range allStores() {
		if h.has(store) {
			w.lanes = append(w.lanes, store)
		}
	}
	w.targets = []target{beside(h.name, laneKV, betterPeer, h.figure(), h.want)}
	if h.wantP99 {
		w.targets = append(w.targets, beside(h.name, laneKV, betterPeer, "p99 µs", 1))
	}
	return w
}
