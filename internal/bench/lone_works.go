package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/bench/lone"
	"github.com/hessonite/kv/internal/bench/usage"
)

// laneSQLite runs in this process, as the lone host beside it does.
const laneSQLite = "sqlite"

const bytesFigure = "bytes"

// loneSize is a table on which all rows of package lone run. Each row is a work, but the rows build
// on each other, so they run only together.
type loneSize struct {
	name    string
	records int
}

func loneSizes() []loneSize {
	return []loneSize{{"lone-small", 200_000}, {"lone-large", 2_000_000}}
}

func (size loneSize) work(row lone.Row) *work {
	return &work{name: size.name + "-" + row.Name, lanes: []string{laneKV, laneSQLite},
		title: fmt.Sprintf("%s records: %s", number(float64(size.records)), row.Title)}
}

// window is for how long this process must be idle between two tasks.
func (o *options) window() time.Duration {
	return time.Duration(float64(usage.Window) * min(o.seconds, 1))
}

// measureLone keeps the figures whenever the stores have had their turn at a size.
func (o *options) measureLone(ctx context.Context, size loneSize, kept *results) error {
	stores, err := o.storesAmong(laneKV, laneSQLite)
	if err != nil {
		return err
	}
	versions, err := versionsOf(stores)
	if err != nil {
		return err
	}
	for run := range o.runs {
		began := time.Now()
		got := map[string]lone.Results{}
		for _, store := range stores {
			got[store], err = o.loneTurn(ctx, size, store)
			if err != nil {
				return fmt.Errorf("%s, %s, run %d: %w", size.name, store, run+1, err)
			}
			fmt.Printf("run %d  %-19s %s\n", run+1, size.name, store)
		}
		if len(got) == 2 {
			if err := lone.Agree(got[laneKV], got[laneSQLite]); err != nil {
				return fmt.Errorf("%s, run %d: %w", size.name, run+1, err)
			}
		}
		for _, row := range lone.Rows() {
			w := size.work(row)
			m := newMeasured(w, loneSamples(row, got), o, began)
			m.Method = "the host's default options"
			m.Versions = versions
			kept.merge(w.name, m, o.add || run > 0)
		}
		if err := kept.save(o.results); err != nil {
			return err
		}
		slices.Reverse(stores) // the other one begins the next run
	}
	fmt.Print("\n", kept.loneTable(size))
	return nil
}

func (o *options) loneTurn(
	ctx context.Context, size loneSize, store string,
) (_ lone.Results, err error) {
	s, err := newScratch()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	c := lone.Config{Dir: s.dir, Records: o.thousands(size.records), Window: o.window()}
	if store == laneSQLite {
		return lone.SQLite(ctx, c)
	}
	return lone.Hessonite(ctx, c)
}

// thousands scales a number of records, and rounds it to whole thousands.
func (o *options) thousands(records int) int {
	return max(int(float64(records)*o.scale)/1000, 1) * 1000
}

func loneSamples(row lone.Row, got map[string]lone.Results) map[string][]figures {
	samples := map[string][]figures{}
	for store, results := range got {
		result := results[row.Name]
		f := figures{cpuFigure: result.Micros, rateFigure: result.Rate}
		if row.Name == lone.Disk {
			f = figures{bytesFigure: result.Bytes}
		}
		samples[store] = []figures{f}
	}
	return samples
}
