package main

import (
	"maps"
	"slices"
	"strings"
)

// The number of runs goes by the source, so that it is the same on every machine.
const (
	maxRuns = 200
	// budget is for all tests together, in runs of a quick test.
	budget = 600
	// slowCost is what one run of a test with testkit.Slow or testkit.RealTime takes of it.
	slowCost = 100
)

// repeat runs each test that differs from that of a commit, as often as its share of the budget
// allows, and at least once.
func (r *runner) repeat(base string, flags []string) error {
	tests, err := changedTests(base)
	if err != nil {
		return err
	}
	list, err := output("go", "list", "-e", "-tags=heavy", "-f={{.Dir}}", "./...")
	if err != nil {
		return err
	}
	dirs := strings.Split(list, "\n")
	tests = slices.DeleteFunc(tests, func(f testFunc) bool { return !slices.Contains(dirs, f.dir) })
	flags = slices.Concat(flags, []string{"-failfast"})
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
			results, err := goTest(only(flags, dir, runs, batches[dir][runs])...)
			if err != nil {
				return err
			}
			if err := r.judge(results); err != nil {
				return err
			}
		}
	}
	return nil
}
