package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"
)

// These works make one of three hosts sick for a minute, in this library and in etcd. They need
// Linux 5.19 or later, and "-what all" leaves them out. Proxies slow down or cut the links, a
// seccomp filter delays or blocks the flushes, and a tmpfs fills up. The last needs mount
// namespaces.
//
//   - A sick replica leads nothing. A sick primary also leads the voters, as etcd's leader does.
//     The sick voter is not the primary, but in etcd it is the leader.
//   - Four writers run on one healthy host: the leader, unless that gets sick. Each rests for 10 ms
//     after a write. They first write for a quarter of the time without the fault.
//   - All connections lead through proxies in the benchmark's process, also the healthy ones.
//   - Works that run at the same time share the disk. Measure those that flush alone if p99
//     matters.
//
// The figures are:
//
//   - p50 and p99, of the writes that begin after a tenth of the time. One that fails counts as 10
//     s.
//   - stood still: the share of the time in gaps of more than 100 ms between successful writes.
//   - pauses, longest pause: the number of gaps of more than 250 ms, and the longest gap.
//   - writes go on after: the time from the fault to the first 5 s without a pause.
//
// While the writers stand still, another write begins every 50 ms. It counts only for the gaps.
// Without it, a write that etcd loses in an election would make the pause as long as its timeout.
//
// healthy is the load of hosts-overwrite, on this library alone. It counts failovers, hand-overs,
// sidelinings and changes of the voters' leader, and lists each with its time and cause.

// measureFaults runs works with faults, several at a time if that was asked for. They mostly wait.
// A work that fails does not stop the others.
func (o *options) measureFaults(ctx context.Context, list []faultWork, kept *results) (err error) {
	stores, err := o.chosenStores()
	if err != nil || len(list) == 0 {
		return err
	}
	s, err := newScratch()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	s.peers = o.peers
	if slices.Contains(stores, laneEtcd) &&
		slices.ContainsFunc(list, func(w faultWork) bool { return len(w.stores) > 1 }) {
		if _, err := s.program(ctx, laneEtcd); err != nil { // not beside a measurement
			return err
		}
	}
	var mu sync.Mutex // of kept and err
	places := make(chan struct{}, max(o.parallel, 1))
	saved := map[string]bool{}
	for run := range o.runs {
		var all sync.WaitGroup
		for _, w := range list {
			if w.direct { // it needs the whole machine, and is the last in the list
				all.Wait()
			}
			places <- struct{}{}
			if ctx.Err() != nil {
				<-places
				break
			}
			all.Go(func() {
				defer func() { <-places }()
				m, failed := o.faultRound(ctx, s, &w, stores, run)
				mu.Lock()
				defer mu.Unlock()
				if failed == nil {
					kept.merge(w.name, m, o.add || saved[w.name])
					saved[w.name], failed = true, kept.save(o.results)
				}
				err = errors.Join(err, failed)
			})
		}
		all.Wait()
	}
	for _, w := range list {
		if saved[w.name] {
			kept.print(os.Stdout, w.work())
		}
	}
	return errors.Join(err, ctx.Err())
}

// faultRound gives each store its turn at a work.
func (o *options) faultRound(
	ctx context.Context, s *scratch, w *faultWork, stores []string, run int,
) (*measured, error) {
	began, samples := time.Now(), map[string][]figures{}
	var notes []string
	for i := range w.stores {
		store := w.stores[(i+run)%len(w.stores)] // another one begins in each run
		if !slices.Contains(stores, store) {
			continue
		}
		t := trial{options: o, faultWork: w, store: store}
		f, err := t.run(ctx, s)
		if errors.Is(err, errAbsent) {
			fmt.Printf("%s/%s is left out: %v\n", w.name, store, err)
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("%s, %s, run %d: %w", w.name, store, run+1, err)
		}
		samples[store] = []figures{f}
		for _, note := range t.notes {
			notes = append(notes, fmt.Sprintf("%s, run %d: %s", store, run+1, note))
		}
		fmt.Printf("run %d  %-19s %-4s %s\n", run+1, w.name, store, f.line(w.shown))
	}
	m := newMeasured(w.work(), samples, o, began)
	m.Notes = notes
	return m, nil
}

// line has those of the named figures that were measured.
func (f figures) line(names []string) (s string) {
	for _, name := range names {
		if v, ok := f[name]; ok {
			s += fmt.Sprintf("  %s: %s", name, number(v))
		}
	}
	return s
}
