package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The number of runs goes by the source, so that it is the same on every machine.
const (
	maxRuns = 200
	// budget is for all tests together, in runs of a quick test.
	budget = 600
	// slowCost is what one run of a test with testsize.Slow or testsize.RealTime takes of it.
	slowCost = 100
)

// repeat runs each new or changed test as often as its share of the budget allows, and at least once.
func (r *runner) repeat(flags []string) error {
	list, err := output("go", "list", "-e", "-f={{.Dir}}", "./...")
	if err != nil {
		return err
	}
	dirs := strings.Split(list, "\n")
	tests := slices.DeleteFunc(slices.Clone(r.change.tests), func(f testFunc) bool {
		return !f.differs || !slices.Contains(dirs, f.dir)
	})
	batches := map[string]map[int][]string{} // by package and number of runs
	for _, f := range tests {
		runs := budget / len(tests)
		if f.slow {
			runs /= slowCost
		}
		runs = min(max(runs, 1), maxRuns)
		if batches[f.dir] == nil {
			batches[f.dir] = map[int][]string{}
		}
		batches[f.dir][runs] = append(batches[f.dir][runs], f.name)
	}
	for _, dir := range slices.Sorted(maps.Keys(batches)) {
		for _, runs := range slices.Sorted(maps.Keys(batches[dir])) {
			results, err := goTest(only(flags, dir, runs, batches[dir][runs]...)...)
			if err != nil {
				return err
			}
			if err := r.showFailures(results); err != nil {
				return err
			}
		}
	}
	return nil
}

// only returns the arguments with which go test runs some tests of one package count times.
func only(flags []string, pkg string, count int, names ...string) []string {
	return slices.Concat(flags, []string{"-run=^(" + strings.Join(names, "|") + ")$",
		fmt.Sprint("-count=", count), "-failfast", pkg})
}
