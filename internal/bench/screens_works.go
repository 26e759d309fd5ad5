package main

import (
	"slices"

	"github.com/hessonite/kv/internal/bench/member"
	"github.com/hessonite/kv/internal/bench/screens"
)

// screenWorks measure each screen in one process, and again in two shapes that are less kind to
// this library. Two clients are enough, because the figure is the processor time of a call.
func screenWorks() []hostWork {
	plain := setup{entries: 100_000, screens: true, alone: true}
	uncached, replicated := plain, plain
	uncached.cache, replicated.alone = 1<<20, false
	shape := func(prefix, note string, u setup, at where) (all []hostWork) {
		for i, s := range screens.All() {
			w := hostWork{name: prefix + s.Name, title: "screen" + note + ": " + s.Title, setup: u,
				do: member.ListScreen, screen: i, clients: 2, at: at,
				peers: []string{lanePostgres}}
			if u == plain {
				w.want = 1 / s.Share
			}
			all = append(all, w)
		}
		return all
	}
	return slices.Concat(shape("screens-", "", plain, atLeader),
		shape("uncached-", ", with 1 MiB of cache", uncached, atLeader),
		shape("copy-", ", on a host with a copy", replicated, atFollower), bookingWorks())
}

// bookingWorks have default options, and begin with a cache that other work has filled.
func bookingWorks() (all []hostWork) {
	u := setup{entries: 40_000, screens: true, bookings: true, alone: true}
	for i, s := range screens.BookingScreens() {
		all = append(all, hostWork{name: "bookings-" + s.Name, title: "bookings: " + s.Title,
			setup: u, do: member.ListScreen, screen: i, clients: 1, at: atLeader,
			peers: []string{lanePostgres}, want: 1})
	}
	return all
}
