package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/bench/catchup"
)

// The figures of a replica that catches up.
const (
	senderFigure     = "sender s"
	receiverFigure   = "receiver s"
	afterwardsFigure = "afterwards s"
	fetchedFigure    = "MB"
	wallFigure       = "wall s"
)

// catchupSize is a table on which both tasks run.
type catchupSize struct {
	name string
	catchup.Data
}

func catchupSizes() []catchupSize {
	return []catchupSize{
		{"short", catchup.Data{Records: 300_000, NoteBytes: 115}},
		{"long", catchup.Data{Records: 50_000, NoteBytes: 3865}},
	}
}

// catchupTask is a way in which a replica catches up.
type catchupTask struct {
	name, title string
	do          func(catchup.Store, context.Context) (catchup.Cost, error)
}

func catchupTasks() []catchupTask {
	return []catchupTask{
		{"sync", "a full sync", catchup.Store.FullSync},
		{"rejoin", "an old primary returns", catchup.Store.Rejoin},
	}
}

func (size catchupSize) work(task catchupTask) *work {
	return &work{name: "catchup-" + size.name + "-" + task.name,
		lanes: []string{laneKV, lanePostgres},
		title: fmt.Sprintf("%s, with %s %s records", task.title, number(float64(size.Records)),
			size.name)}
}

// blipsWork is a check, and has no figures.
func blipsWork() *work {
	return &work{name: "blips", lanes: []string{laneKV},
		title: "a primary with -records records is paused or cut off under writes, -rounds times"}
}

// catchupSite is the temporary directory and the ports of some stores.
type catchupSite struct {
	*scratch
	ports    trio
	prepared string
	log      *os.File // of all servers
}

// withCatchupSite runs f, and clears up. It keeps the servers' log if f fails.
func (o *options) withCatchupSite(f func(*catchupSite) error) error {
	log, err := os.CreateTemp("", "kvbench-*.log")
	if err != nil {
		return err
	}
	defer log.Close()
	s, err := newScratch()
	if err != nil {
		return err
	}
	site := &catchupSite{scratch: s, prepared: o.prepared, log: log}
	err = f(site)
	for _, lock := range site.ports.ports {
		_ = lock.Close()
	}
	if err := errors.Join(err, s.close()); err != nil {
		return fmt.Errorf("%w; the servers' log is in %s", err, log.Name())
	}
	return os.Remove(log.Name())
}

func (site *catchupSite) config(store string, data catchup.Data) (catchup.Config, error) {
	dir, err := os.MkdirTemp(site.dir, store)
	if err != nil {
		return catchup.Config{}, err
	}
	c := catchup.Config{Data: data, Dir: dir, Prepared: site.prepared}
	for range 6 {
		addr, err := site.ports.reserve()
		if err != nil {
			return catchup.Config{}, err
		}
		c.Addrs = append(c.Addrs, addr)
	}
	return c, nil
}

func (site *catchupSite) start(
	ctx context.Context, store string, data catchup.Data,
) (catchup.Store, error) {
	c, err := site.config(store, data)
	if err != nil {
		return nil, err
	}
	if store == lanePostgres {
		return catchup.StartPostgres(ctx, c, site.log)
	}
	return catchup.StartCluster(ctx, c, site.log)
}

// measureCatchup sets each store up once, and lets the stores take turns at each task.
func (o *options) measureCatchup(ctx context.Context, size catchupSize, kept *results) error {
	lanes, err := o.storesAmong(laneKV, lanePostgres)
	if err != nil {
		return err
	}
	versions, err := versionsOf(lanes)
	if err != nil {
		return err
	}
	data := size.Data
	data.Records = o.thousands(data.Records)
	return o.withCatchupSite(func(site *catchupSite) error {
		stores := map[string]catchup.Store{}
		for _, lane := range lanes {
			if stores[lane], err = site.start(ctx, lane, data); err != nil {
				return fmt.Errorf("set up %s: %w", lane, err)
			}
			defer stores[lane].Close()
		}
		for _, task := range catchupTasks() {
			w, began := size.work(task), time.Now()
			samples, err := o.catchupRuns(ctx, task, lanes, stores)
			if err != nil {
				return fmt.Errorf("%s, %w", w.name, err)
			}
			m := newMeasured(w, samples, o, began)
			m.Method = "the hosts' default options"
			m.Versions = versions
			kept.merge(w.name, m, o.add)
			kept.print(os.Stdout, w)
			if err := kept.save(o.results); err != nil {
				return err
			}
		}
		return nil
	})
}

func (o *options) catchupRuns(
	ctx context.Context, task catchupTask, lanes []string, stores map[string]catchup.Store,
) (map[string][]figures, error) {
	samples := map[string][]figures{}
	for run := range o.runs {
		for _, lane := range lanes {
			cost, err := task.do(stores[lane], ctx)
			if err != nil {
				return nil, fmt.Errorf("%s, run %d: %w", lane, run+1, err)
			}
			f := figures{
				senderFigure:   cost.Sender.Seconds(),
				receiverFigure: cost.Receiver.Seconds(),
				fetchedFigure:  float64(cost.Bytes) / 1e6,
				wallFigure:     cost.Wall.Seconds(),
			}
			if lane == laneKV {
				f[afterwardsFigure] = cost.Afterwards.Seconds()
			}
			samples[lane] = append(samples[lane], f)
			fmt.Printf("run %d  %-6s %s\n", run+1, task.name, lane)
		}
		slices.Reverse(lanes) // the other one begins the next run
	}
	return samples, nil
}

// checkBlips fails unless each old primary returns quickly, cheaply and with the right data.
func (o *options) checkBlips(ctx context.Context, out io.Writer) error {
	return o.withCatchupSite(func(site *catchupSite) error {
		data := catchupSizes()[0].Data
		data.Records = o.thousands(o.records)
		config, err := site.config(laneKV, data)
		if err != nil {
			return err
		}
		c, err := catchup.StartCluster(ctx, config, site.log)
		if err != nil {
			return err
		}
		defer c.Close()
		return c.Blips(ctx, o.rounds, out)
	})
}
