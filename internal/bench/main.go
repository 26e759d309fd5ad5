package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/bench/member"
)

// works are all that can be measured, in the order of the report.
func works() []work {
	return slices.Concat(machineWorks(), syncWorks(), catchupWorks(), diskWorks(), writeWorks(),
		latencyWorks(), forwardWorks(), scanWorks(), memoryWorks(), growthWorks(), evictWorks(),
		partitionWorks())
}

// described are all works, also those on three hosts, for lists and tables.
func described() []work {
	all := works()
	for _, h := range hostWorks() {
		all = append(all, *h.work())
	}
	for _, w := range faultWorks() {
		all = append(all, *w.work())
	}
	return all
}

// beMember never returns if this process was started as one of three hosts.
func beMember() {
	if len(os.Args) != 2 || os.Args[1] != memberArg {
		return
	}
	if err := member.Serve(os.Stdin, os.Stdout, openMember); err != nil {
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
	flag.StringVar(&o.results, "results", "results.json", "the file that figures are kept in; "+
		"those of lanes that are measured again are replaced")
	flag.BoolVar(&o.add, "add", false, "add the runs to those in -results, and replace none")
	flag.StringVar(&o.merge, "merge", "", "measure nothing: take this file's figures into -results")
	flag.StringVar(&o.stores, "stores", strings.Join(allStores(), ","),
		"on three hosts: the stores to measure")
	flag.Float64Var(&o.seconds, "seconds", 4, "on three hosts: how long a work lasts")
	flag.DurationVar(&o.lasting, "lasting", 0,
		"with faults: how long a work lasts (default: a minute, and an hour for healthy)")
	flag.IntVar(&o.parallel, "parallel", 1, "with faults: how many works run at a time")
	flag.StringVar(&o.profiles, "profiles", "",
		"on three hosts: write profiles of kv's members into this directory")
	flag.StringVar(&o.only, "only", "", "measure only lanes whose name begins so")
	flag.StringVar(&o.render, "render", "",
		"measure nothing: write plots and tables into this directory, from its results.json")
	flag.BoolVar(&o.list, "list", false, "list the works and their lanes")
	flag.StringVar(&o.lane, "lane", "", "run one lane, work/lane, in this process, and print its figures")
	flag.StringVar(&o.cpu, "cpuprofile", "", "with -lane: write a profile of the processor to this file")
	flag.StringVar(&o.heap, "memprofile", "", "with -lane: write a profile of the memory to this file")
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
	what, results, only, render, lane, cpu, heap string
	merge, stores, profiles                      string
	runs, parallel                               int
	lasting                                      time.Duration
	scale, seconds                               float64
	list, add                                    bool
}

func (o *options) do(ctx context.Context) error {
	switch {
	case o.list:
		for _, w := range described() {
			fmt.Printf("%-19s %s\n", w.name, w.title)
			for _, l := range w.lanes {
				fmt.Printf("%-19s   %s\n", "", l.name)
			}
		}
		return nil
	case o.lane != "":
		return o.oneLane(ctx)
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

// chosen are the works that were asked for. Those on three hosts take hours, so "all" leaves them
// out, and "three" stands for them. Those with faults are "faults", except for "healthy".
func (o *options) chosen() (list []work, onHosts []hostWork, faults []faultWork, _ error) {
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
	list = slices.DeleteFunc(works(), func(w work) bool { return !wanted(w.name, "all") })
	onHosts = slices.DeleteFunc(hostWorks(),
		func(h hostWork) bool { return !wanted(h.name, "three") })
	faults = slices.DeleteFunc(faultWorks(),
		func(w faultWork) bool { return !wanted(w.name, w.family) })
	for _, a := range asked {
		if !used[a] {
			return nil, nil, nil, fmt.Errorf("no work is named %q; -list names them", a)
		}
	}
	return list, onHosts, faults, nil
}

// mergeFile takes the figures of another file into the results.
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
		kept.merge(name, m, o.add)
	}
	return kept.save(o.results)
}

func (o *options) oneLane(ctx context.Context) error {
	for _, w := range works() {
		for i := range w.lanes {
			l := &w.lanes[i]
			if w.name+"/"+l.name != o.lane {
				continue
			}
			stop, err := o.profile()
			if err != nil {
				return err
			}
			defer stop()
			return runHere(ctx, l, o.scale)
		}
	}
	return fmt.Errorf("no lane is named %q; -list names them", o.lane)
}

func (o *options) profile() (stop func(), err error) {
	var cpu, heap *os.File
	if o.cpu != "" {
		if cpu, err = os.Create(o.cpu); err != nil {
			return nil, err
		}
		if err := pprof.StartCPUProfile(cpu); err != nil {
			return nil, err
		}
	}
	if o.heap != "" {
		if heap, err = os.Create(o.heap); err != nil {
			return nil, err
		}
	}
	return func() {
		if cpu != nil {
			pprof.StopCPUProfile()
			cpu.Close()
		}
		if heap != nil {
			_ = pprof.Lookup("allocs").WriteTo(heap, 0)
			heap.Close()
		}
	}, nil
}

// measure runs the works, and prints and keeps what was measured, a work at a time.
func (o *options) measure(ctx context.Context) error {
	list, onHosts, faults, err := o.chosen()
	if err != nil {
		return err
	}
	kept, err := readResults(o.results)
	if err != nil {
		return err
	}
	for i := range list {
		w := &list[i]
		began := time.Now()
		samples, err := o.run(ctx, w)
		if err != nil {
			return err
		}
		kept.put(w, samples, o, began)
		kept.print(os.Stdout, w)
		if err := kept.save(o.results); err != nil {
			return err
		}
	}
	if err := o.measureHosts(ctx, onHosts, kept); err != nil {
		return err
	}
	return o.measureFaults(ctx, faults, kept)
}

// run runs each lane of a work, in turn, so many times.
func (o *options) run(ctx context.Context, w *work) (map[string][]figures, error) {
	samples := map[string][]figures{}
	absent := map[string]bool{}
	for run := range o.runs {
		for i := range w.lanes {
			// Another one begins in each run.
			l := &w.lanes[(i+run)%len(w.lanes)]
			if absent[l.name] || !strings.HasPrefix(l.name, o.only) {
				continue
			}
			out, err := runApart(ctx, w, l, o.scale)
			if err != nil {
				return nil, err
			}
			if out.Absent != "" {
				absent[l.name] = true
				fmt.Printf("%s/%s is left out: %s\n", w.name, l.name, out.Absent)
				continue
			}
			samples[l.name] = append(samples[l.name], out.Figures)
		}
	}
	return samples, nil
}
