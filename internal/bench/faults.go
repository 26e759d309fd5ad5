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
