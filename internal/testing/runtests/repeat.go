package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	maxRuns       = 200
	repeatSeconds = 60 // for all tests together, after their first run
)

// repeat runs each new or changed test once to learn its cost, and then as often as its share of
// the time allows.
func (r *runner) repeat(flags []string) error {
	dirs, err := output("go", "list", "-e", "-f={{.Dir}}", "./...")
	if err != nil {
		return err
	}
	var tests []*result
	for dir := range strings.SplitSeq(dirs, "\n") {
		var names []string
		for _, f := range r.change.tests {
			if f.dir == dir && f.differs {
				names = append(names, f.name)
			}
		}
		if len(names) > 0 {
			passed, err := r.mustPass(only(flags, dir, 1, names...))
			if err != nil {
				return err
			}
			tests = append(tests, passed...)
		}
	}
	batches := map[string]map[int][]string{} // by package and number of runs
	for _, t := range tests {
		// Halving leaves few different numbers, and each number costs a run of the linker.
		runs := maxRuns
		for float64(runs*len(tests))*max(t.seconds, 0.001) > repeatSeconds {
			runs /= 2
		}
		if runs == 0 {
			continue
		}
		if batches[t.pkg] == nil {
			batches[t.pkg] = map[int][]string{}
		}
		batches[t.pkg][runs] = append(batches[t.pkg][runs], t.name)
	}
	for _, pkg := range slices.Sorted(maps.Keys(batches)) {
		for _, runs := range slices.Sorted(maps.Keys(batches[pkg])) {
			if _, err := r.mustPass(only(flags, pkg, runs, batches[pkg][runs]...)); err != nil {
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

// mustPass runs go test, and returns the results of the tests.
func (r *runner) mustPass(args []string) ([]*result, error) {
	results, err := goTest(args...)
	if err == nil {
		err = r.showFailures(results)
	}
	return slices.DeleteFunc(results, func(t *result) bool { return t.name == "" }), err
}
