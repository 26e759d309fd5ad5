package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/bench/catchup"
	"github.com/hessonite/kv/internal/bench/lone"
	"github.com/hessonite/kv/internal/bench/member"
)

// described are all works, for lists and tables.
func described() (all []work) {
	for _, h := range hostWorks() {
		all = append(all, *h.work())
	}
	for _, w := range faultWorks() {
		all = append(all, *w.work())
	}
	for _, size := range loneSizes() {
		for _, row := range lone.Rows() {
			all = append(all, *size.work(row))
		}
	}
	for _, size := range catchupSizes() {
		for _, task := range catchupTasks() {
			all = append(all, *size.work(task))
		}
	}
	return append(all, *millionsWork(), *blipsWork())
}

// beMember never returns if this process was started as one of three hosts.
func beMember() {
	if len(os.Args) != 2 {
		return
	}
	var err error
	switch os.Args[1] {
	case memberArg:
		err = member.Serve(os.Stdin, os.Stdout, openMember)
	case catchup.HostArg:
		err = catchup.ServeHost(os.Stdin, os.Stdout)
	default:
		return
	}
	if err != nil {
		log.Fatal(err)
	}
	os.Exit(0)
}

func main() {
	beMember()
	var o options
	flag.StringVar(&o.what, "what", "all", "the works to measure, separated by commas; "+
		"a prefix stands for all that begin so, unless a dot follows it")
	flag.IntVar(&o.runs, "runs", 5, "how often each lane runs")
	flag.Float64Var(&o.scale, "scale", 1, "the share of entries and operations to measure with")
	flag.IntVar(&o.records, "records", 1_000_000, "with millions and blips: the size of the table")
	flag.IntVar(&o.rounds, "rounds", 20, "with blips: how often the primary is disturbed")
	flag.StringVar(&o.prepared, "prepared", "",
		"with catchup and blips: keep kv's loaded tables in this directory, for later runs")
	flag.StringVar(&o.results, "results", "results.json", "the file that figures are kept in; "+
		"those of lanes that are measured again are replaced")
	flag.BoolVar(&o.add, "add", false, "add the runs to those in -results, and replace none")
	flag.StringVar(&o.merge, "merge", "", "measure nothing: take this file's figures into -results")
	flag.StringVar(&o.stores, "stores", strings.Join(allStores(), ","),
		"the stores to measure")
	flag.Float64Var(&o.seconds, "seconds", 4, "how long a work lasts")
	flag.DurationVar(&o.lasting, "lasting", 0,
		"with faults: how long a work lasts (default: a minute, and an hour for healthy)")
	flag.IntVar(&o.parallel, "parallel", 1, "with faults: how many works run at a time")
	flag.StringVar(&o.profiles, "profiles", "",
		"write profiles of kv's members into this directory")
	flag.StringVar(&o.peers, "peers", "",
		"the program of the other stores, built from ./peers (default: build it when it is needed)")
	flag.StringVar(&o.render, "render", "",
		"measure nothing: write plots and tables into this directory, from its results.json")
	flag.BoolVar(&o.list, "list", false, "list the works and their lanes")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := o.do(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		stop()
		os.Exit(1)
	}
}

type options struct {
	what, results, render   string
	merge, stores, profiles string
	peers, prepared         string
	rounds                  int
	runs, parallel, records int
	lasting                 time.Duration
	scale, seconds          float64
	list, add               bool
}

func (o *options) do(ctx context.Context) error {
	switch {
	case o.list:
		for _, w := range described() {
			fmt.Printf("%-19s %s\n", w.name, w.title)
			for _, l := range w.lanes {
				fmt.Printf("%-19s   %s\n", "", l)
			}
		}
		return nil
	case o.merge != "":
		return o.mergeFile()
	case o.render != "":
		r, err := readMeasured(filepath.Join(o.render, "results.json"))
		if err != nil {
			return err
		}
		return r.render(o.render)
	}
	return o.measure(ctx)
}

// choice is the works that were asked for.
type choice struct {
	onHosts  []hostWork
	faults   []faultWork
	lone     []loneSize
	catchup  []catchupSize
	millions bool
	blips    bool
}

// chosen reads -what. "all" stands for the works on hosts without faults, and "faults" for those
// with faults, except for "healthy". A row of a lone host stands for all rows of its size, and so
// does a task of catchup.
func (o *options) chosen() (choice, error) {
	asked, used := strings.Split(o.what, ","), map[string]bool{}
	wanted := func(name, family string) (yes bool) {
		for _, a := range asked {
			exact, isExact := strings.CutSuffix(a, ".")
			if a == family || name == exact || !isExact && strings.HasPrefix(name, a) {
				used[a], yes = true, true
			}
		}
		return yes
	}
	var c choice
	c.onHosts = slices.DeleteFunc(hostWorks(),
		func(h hostWork) bool { return !wanted(h.name, "all") })
	c.faults = slices.DeleteFunc(faultWorks(),
		func(w faultWork) bool { return !wanted(w.name, w.family) })
	for _, size := range loneSizes() {
		rows := slices.DeleteFunc(lone.Rows(),
			func(row lone.Row) bool { return !wanted(size.work(row).name, "lone") })
		if len(rows) > 0 {
			c.lone = append(c.lone, size)
		}
	}
	c.catchup = slices.DeleteFunc(catchupSizes(), func(size catchupSize) bool {
		return !slices.ContainsFunc(catchupTasks(),
			func(task catchupTask) bool { return wanted(size.work(task).name, "catchup") })
	})
	c.millions = wanted(millionsWork().name, "millions")
	c.blips = wanted(blipsWork().name, "blips")
	for _, a := range asked {
		if !used[a] {
			return choice{}, fmt.Errorf("no work is named %q; -list names them", a)
		}
	}
	return c, nil
}

// mergeFile takes the figures of another file into the results. It refuses those that nobody could
// measure again, because their source is in no commit.
func (o *options) mergeFile() error {
	kept, err := readResults(o.results)
	if err != nil {
		return err
	}
	from, err := readMeasured(o.merge)
	if err != nil {
		return err
	}
	for name, m := range from.Works {
		if m.Commit == "" || strings.HasSuffix(m.Commit, "-dirty") {
			return fmt.Errorf("%s was not measured on a clean commit: commit, and measure again", name)
		}
		kept.merge(name, m, o.add)
	}
	return kept.save(o.results)
}

// measure runs the works, and prints and keeps what was measured, a work at a time.
func (o *options) measure(ctx context.Context) error {
	c, err := o.chosen()
	if err != nil {
		return err
	}
	kept, err := readResults(o.results)
	if err != nil {
		return err
	}
	if err := o.measureHosts(ctx, c.onHosts, kept); err != nil {
		return err
	}
	for _, size := range c.lone {
		if err := o.measureLone(ctx, size, kept); err != nil {
			return err
		}
	}
	for _, size := range c.catchup {
		if err := o.measureCatchup(ctx, size, kept); err != nil {
			return err
		}
	}
	if c.blips {
		if err := o.checkBlips(ctx, os.Stdout); err != nil {
			return err
		}
	}
	if c.millions {
		if err := o.measureMillions(ctx, kept); err != nil {
			return err
		}
	}
	return o.measureFaults(ctx, c.faults, kept)
}
