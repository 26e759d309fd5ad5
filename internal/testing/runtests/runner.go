package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
)

type runner struct {
	out     io.Writer
	reports string // a folder
}

// ranFile holds the names of the tests that the last call of test has run, by package.
const ranFile = "ran.json"

// test runs go test, and notes which tests that has run.
func (r *runner) test(args []string) error {
	results, err := goTest(args...)
	if err != nil {
		return err
	}
	ran := map[string][]string{}
	for _, t := range results {
		if t.name != "" && t.action != "skip" {
			ran[t.pkg] = append(ran[t.pkg], t.name)
		}
	}
	list, _ := json.Marshal(ran) // texts always encode
	return errors.Join(r.judge(results),
		os.WriteFile(filepath.Join(r.reports, ranFile), list, 0o644))
}

// heavy runs the tests that the build tag heavy adds to those that test has run, and fails if one
// skips itself. Each package gets its own command, because tests of several packages have the same
// name.
func (r *runner) heavy(flags []string) error {
	list, err := os.ReadFile(filepath.Join(r.reports, ranFile))
	if err != nil {
		return err
	}
	var ran map[string][]string
	if err := json.Unmarshal(list, &ran); err != nil {
		return err
	}
	packages, err := heavyPackages()
	if err != nil {
		return err
	}
	results := make([][]*result, len(packages))
	var commands errgroup.Group
	commands.SetLimit(runtime.GOMAXPROCS(0)) // as go test does with packages
	for i, pkg := range packages {
		skip := "-skip=^(" + strings.Join(ran[pkg], "|") + ")$"
		args := slices.Concat(flags, []string{"-tags=heavy", "-count=1", skip, pkg})
		commands.Go(func() (err error) {
			results[i], err = goTest(args...)
			return err
		})
	}
	err = commands.Wait()
	all := slices.Concat(results...)
	for _, t := range all {
		if t.action == "skip" {
			err = errors.Join(err, fmt.Errorf("skipped: %s %s", t.pkg, t.name))
		}
	}
	return errors.Join(r.judge(all), err)
}

// heavyPackages returns the packages to which the build tag heavy adds files of tests. Those with
// the most come first, so that no long one is left to run alone at the end.
func heavyPackages() ([]string, error) {
	usual, err := countTestFiles("")
	if err != nil {
		return nil, err
	}
	all, err := countTestFiles("heavy")
	if err != nil {
		return nil, err
	}
	added := func(pkg string) int { return all[pkg] - usual[pkg] }
	packages := slices.Sorted(maps.Keys(all))
	packages = slices.DeleteFunc(packages, func(pkg string) bool { return added(pkg) == 0 })
	slices.SortStableFunc(packages, func(a, b string) int { return added(b) - added(a) })
	return packages, nil
}

// countTestFiles returns how many files of tests each package has with these build tags.
func countTestFiles(tags string) (map[string]int, error) {
	const format = "-f={{.ImportPath}} {{join .TestGoFiles ` `}} {{join .XTestGoFiles ` `}}"
	list, err := output("go", "list", "-e", "-tags="+tags, format, "./...")
	if err != nil {
		return nil, err
	}
	counts := map[string]int{}
	for line := range strings.Lines(list) {
		pkg, files, _ := strings.Cut(line, " ")
		counts[pkg] = len(strings.Fields(files))
	}
	return counts, nil
}

// only returns the arguments with which go test runs some tests of one package count times.
func only(flags []string, pkg string, count int, names []string) []string {
	return slices.Concat(flags,
		[]string{"-run=^(" + strings.Join(names, "|") + ")$", fmt.Sprint("-count=", count), pkg})
}

// judge reports the results. It fails if no test has run, so that a renamed test cannot drop out of
// a step unnoticed.
func (r *runner) judge(results []*result) (err error) {
	var lines []string
	for _, t := range results {
		if t.failed() {
			fmt.Fprintf(r.out, "%s", t.output)
			err = errors.Join(err, fmt.Errorf("failed: %s %s", t.pkg, t.name))
		}
		if t.name != "" && t.action != "skip" {
			lines = append(lines, fmt.Sprintf("%s\t%.2f\t%s\t%s\n", t.action, t.seconds, t.pkg, t.name))
		}
	}
	if err == nil && len(lines) == 0 {
		return errors.New("no test has run")
	}
	return errors.Join(err, r.report(strings.Join(lines, "")))
}

// report appends to the file results in one write, because several steps may run at once.
func (r *runner) report(text string) error {
	name := filepath.Join(r.reports, "results")
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}
