package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/bench/member"
)

// turnTimeout bounds one turn. A load of 1.5 million entries takes minutes.
const turnTimeout = time.Hour

// measureHosts runs works on three hosts. It keeps the figures whenever all stores have had their
// turn, so an interrupted measurement leaves whole runs.
func (o *options) measureHosts(ctx context.Context, list []hostWork, kept *results) (err error) {
	stores, err := o.chosenStores()
	if err != nil || len(list) == 0 {
		return err
	}
	if o.profiles != "" {
		if err := os.MkdirAll(o.profiles, 0o755); err != nil {
			return err
		}
	}
	s, err := newScratch()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	s.peers = o.peers
	for run := range o.runs {
		first := run % len(stores) // another one begins in each run
		order := slices.Concat(stores[first:], stores[:first])
		for _, group := range bySetup(list) {
			if err := o.round(ctx, s, group, order, run, kept); err != nil {
				return err
			}
		}
	}
	for _, h := range list {
		kept.print(os.Stdout, h.work())
	}
	return nil
}

func (o *options) chosenStores() ([]string, error) {
	stores := strings.Split(o.stores, ",")
	for _, store := range stores {
		if !slices.Contains(allStores(), store) {
			return nil, fmt.Errorf("no store is named %q; there are %q", store, allStores())
		}
	}
	return stores, nil
}

// storesAmong returns those of the chosen stores that have a work.
func (o *options) storesAmong(lanes ...string) ([]string, error) {
	stores, err := o.chosenStores()
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(stores, func(s string) bool { return !slices.Contains(lanes, s) }), nil
}

// bySetup groups the works that can share a cluster. They are neighbours in the list.
func bySetup(list []hostWork) (groups [][]hostWork) {
	for i, h := range list {
		if i == 0 || h.setup != list[i-1].setup {
			groups = append(groups, nil)
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], h)
	}
	return groups
}

// round gives each store its turn at works that share a setup.
func (o *options) round(
	ctx context.Context, s *scratch, group []hostWork, stores []string, run int, kept *results,
) error {
	lacksAll := func(store string) bool {
		return !slices.ContainsFunc(group, func(h hostWork) bool { return h.has(store) })
	}
	versions, err := versionsOf(slices.DeleteFunc(slices.Clone(stores), lacksAll))
	if err != nil {
		return err
	}
	began, samples := time.Now(), map[string]map[string][]figures{}
	for _, h := range group {
		samples[h.name] = map[string][]figures{}
	}
	for _, store := range stores {
		t := turn{options: o, store: store, run: run + 1, filled: map[member.Kind]*process{}}
		got, err := t.take(ctx, s, group)
		if err != nil {
			return fmt.Errorf("%s, run %d: %w", store, t.run, err)
		}
		for name, f := range got {
			samples[name][store] = []figures{f}
		}
	}
	for _, h := range group {
		m := newMeasured(h.work(), samples[h.name], o, began)
		m.Method = fmt.Sprintf("`-seconds %g`, after the same warm-up for every store", o.seconds)
		m.Versions = versions
		kept.merge(h.name, m, o.add || run > 0)
	}
	return kept.save(o.results)
}

// turn is one store's part of a run, for one setup: a cluster from its start to its end.
type turn struct {
	*options
	store   string
	run     int
	entries int
	hosts   *trio
	filled  map[member.Kind]*process // the host that led when a kind last read all data
}

// take loads the store, and returns the figures of each work that the store can do.
func (t *turn) take(
	ctx context.Context, s *scratch, group []hostWork,
) (_ map[string]figures, err error) {
	group = slices.DeleteFunc(slices.Clone(group), func(h hostWork) bool { return !h.has(t.store) })
	if len(group) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	u := group[0].setup
	if u.entries > 0 {
		t.entries = max(int(float64(u.entries)*t.scale), 64) / 10 * 10
	}
	var through *links
	if u.roundTrip > 0 {
		through = distant(u.roundTrip, t.store)
		defer through.close()
	}
	t.hosts, err = s.startBehind(ctx, member.Config{
		Store: t.store, Flush: u.flush, Spread: u.spread, Entries: t.entries, Size: u.size,
		Warehouses: u.warehouses, Screens: u.screens, Bookings: u.bookings,
		Records: u.records, Alone: u.alone, CacheBytes: int(float64(u.cache) * t.scale)}, through)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, t.hosts.stop()) }()
	if group[0].do != member.Load { // nobody measures this load, and more clients finish sooner
		if _, err := t.do(ctx, &hostWork{do: member.Load, clients: 128}); err != nil {
			return nil, err
		}
	}
	got := map[string]figures{}
	for _, h := range group {
		f, err := t.do(ctx, &h)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", h.name, err)
		}
		got[h.name] = f
		fmt.Printf("run %d  %-19s %-4s %s\n", t.run, h.name, t.store, f.brief())
	}
	return got, nil
}

// of picks from the members, whose first is the leader.
func (w where) of(members []*process) []*process {
	switch w {
	case atLeader:
		return members[:1]
	case atFollower:
		return members[1:2]
	}
	return members
}

func (t *turn) do(ctx context.Context, h *hostWork) (figures, error) {
	settle := member.Order{Do: member.Settle, Loaded: h.do != member.Load}
	if _, err := askAll(t.hosts.members, settle); err != nil {
		return nil, err
	}
	members, err := t.hosts.byRole(ctx)
	if err != nil {
		return nil, err
	}
	if b := h.busy; b.goroutines > 0 {
		_, err := askAll(b.at.of(members), member.Order{Do: b.do, Clients: b.goroutines})
		if err != nil {
			return nil, err
		}
	}
	if h.do == member.Outlast {
		return t.failover(ctx, h)
	}
	f, err := t.warmCalls(ctx, h, members)
	if err == nil && h.do == member.Trade {
		_, err = askAll(members[:1], member.Order{Do: member.CheckBooks})
	}
	return f, err
}

func (t *turn) order(h *hostWork) member.Order {
	return member.Order{Do: h.do, Clients: cmp.Or(h.clients, clientsPerHost),
		Keys: cmp.Or(h.keys, t.entries, 1), Paced: h.paced, Screen: h.screen,
		Lasting: time.Duration(t.seconds * float64(max(h.longer, 1)) * float64(time.Second))}
}

// calls measures a work. Hosts without clients get an order too, for the sake of their profile.
func (t *turn) calls(h *hostWork, members []*process) (figures, error) {
	cpu := t.hosts.cpuSeconds()
	r, err := askEach(members, func(i int) member.Order {
		o := t.order(h)
		if !slices.Contains(h.at.of(members), members[i]) {
			o.Do = member.Idle
		}
		if t.profiles != "" && t.store == laneKV && h.name != "" {
			role := []string{"leader", "follower1", "follower2"}[i]
			o.Profile = filepath.Join(t.profiles, fmt.Sprintf("%s.%d.%s.prof", h.name, t.run, role))
		}
		return o
	})
	if err != nil {
		return nil, err
	}
	cpu = t.hosts.cpuSeconds() - cpu
	if r.Errors > 0 {
		fmt.Printf("%s had %d errors, such as: %s\n", t.store, r.Errors, r.Error)
	}
	f := reportFigures(r)
	if h.busy.goroutines == 0 && r.Calls > 0 { // or it would be the time of a busy service
		f[cpuFigure] = cpu * 1e6 / float64(r.Calls+r.Late)
	}
	return f, nil
}

func reportFigures(r member.Report) figures {
	var slow latencies
	for d, n := range r.Latencies {
		slow.counts[bucketOf(d)] += uint32(n)
		slow.n, slow.max = slow.n+uint64(n), max(slow.max, d)
	}
	return figures{rateFigure: float64(r.Calls) / r.Took.Seconds(), "errors": float64(r.Errors),
		"p50 µs": slow.micros(0.5), "p99 µs": slow.micros(0.99), "seconds": r.Took.Seconds()}
}

// failover writes for a while, so that each store gets used to a busy service. Then it kills the
// leader, and measures the time until both other hosts have written.
func (t *turn) failover(ctx context.Context, h *hostWork) (figures, error) {
	before := t.order(h)
	before.Do, before.Lasting = member.Overwrite, before.Lasting/2
	if _, err := askAll(t.hosts.members, before); err != nil {
		return nil, err
	}
	members, err := t.hosts.byRole(ctx)
	if err != nil {
		return nil, err
	}
	killed := time.Now()
	if err := members[0].cmd.Process.Kill(); err != nil {
		return nil, err
	}
	_ = members[0].cmd.Wait() // or it might still answer a write
	r, err := askAll(members[1:], member.Order{Do: member.Outlast})
	return figures{pauseFigure: time.Since(killed).Seconds(), "errors": float64(r.Errors)}, err
}

// brief is one line with the chief figures.
func (f figures) brief() string {
	var parts []string
	chief := []string{rateFigure, pauseFigure, "p50 µs", "p99 µs", cpuFigure, "errors", repeatsFigure}
	for _, name := range chief {
		if v, ok := f[name]; ok {
			parts = append(parts, fmt.Sprintf(" %9s %s", number(v), name))
		}
	}
	return strings.Join(parts, "")
}
