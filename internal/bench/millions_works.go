package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/hessonite/kv/internal/bench/millions"
)

// millionsWork is measured at any size. In the results, its name ends with that of -records.
func millionsWork() *work {
	return &work{name: "millions", title: "bulk work on a table of -records records",
		lanes: []string{laneKV, lanePostgres}}
}

// measureMillions gives each store one turn. It prints and keeps each figure at once.
func (o *options) measureMillions(ctx context.Context, kept *results) error {
	stores, err := o.storesAmong(laneKV, lanePostgres)
	if err != nil {
		return err
	}
	versions, err := versionsOf(stores)
	if err != nil {
		return err
	}
	w := millionsWork()
	name := fmt.Sprint(w.name, "-", o.records)
	for _, store := range stores {
		began := time.Now()
		got := figures{}
		report := func(figure string, value float64) error {
			old, known := got[figure]
			if known && old == value {
				return nil
			}
			fmt.Printf("%s %s, after %.0f s: %s: %s\n",
				name, store, time.Since(began).Seconds(), figure, number(value))
			got[figure] = value
			m := newMeasured(w, map[string][]figures{store: {got}}, o, began)
			m.Method = "`GOMEMLIMIT=" + cmp.Or(os.Getenv("GOMEMLIMIT"), `""`) + "`"
			m.Versions = versions
			kept.merge(name, m, false)
			return kept.save(o.results)
		}
		if err := o.millionsTurn(ctx, store, report); err != nil {
			return fmt.Errorf("%s, %s: %w", name, store, err)
		}
	}
	return nil
}

func (o *options) millionsTurn(
	ctx context.Context, store string, report func(string, float64) error,
) (err error) {
	s, err := newScratch()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	dir, err := os.MkdirTemp(s.dir, store)
	if err != nil {
		return err
	}
	began := time.Now()
	c := millions.Config{Dir: dir, Records: o.thousands(o.records), Window: o.window(),
		Report: report}
	c.Progress = func(records int, used time.Duration) {
		fmt.Printf("%s records are loaded after %.0f s, with %.0f s of processor time\n",
			number(float64(records)), time.Since(began).Seconds(), used.Seconds())
	}
	if store == lanePostgres {
		return millions.Postgres(ctx, c)
	}
	return millions.Hessonite(ctx, c)
}
