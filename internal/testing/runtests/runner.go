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

// skippedFile holds the names of the tests that the last call of test has skipped, by package.
const skippedFile = "skipped.json"

// test runs go test, and notes what that has skipped.
func (r *runner) test(args []string) error {
	results, err := goTest(args...)
	if err != nil {
		return err
	}
	skipped := map[string][]string{}
	for _, t := range results {
		if t.name != "" && t.action == "skip" {
			skipped[t.pkg] = append(skipped[t.pkg], t.name)
		}
	}
	list, _ := json.Marshal(skipped) // texts always encode
	return errors.Join(r.judge(results),
		os.WriteFile(filepath.Join(r.reports, skippedFile), list, 0o644))
}

// skipped runs the tests that test has skipped, and fails if one skips itself again. Each package
// gets its own command, because tests of several packages have the same name.
func (r *runner) skipped(flags []string) error {
	list, err := os.ReadFile(filepath.Join(r.reports, skippedFile))
	if err != nil {
		return err
	}
	var skipped map[string][]string
	if err := json.Unmarshal(list, &skipped); err != nil {
		return err
	}
	results := make([][]*result, len(skipped))
	var commands errgroup.Group
	commands.SetLimit(runtime.GOMAXPROCS(0)) // as go test does with packages
	// Those with the most tests start first, so that no long one is left to run alone at the end.
	packages := slices.Sorted(maps.Keys(skipped))
	slices.SortStableFunc(packages, func(a, b string) int {
		return len(skipped[b]) - len(skipped[a])
	})
	for i, pkg := range packages {
		commands.Go(func() (err error) {
			results[i], err = goTest(only(flags, pkg, 1, skipped[pkg])...)
			return err
		})
	}
	err = commands.Wait()
	all := slices.Concat(results...)
	for _, t := range all {
		if t.action == "skip" {
			err = errors.Join(err, fmt.Errorf("skipped again: %s %s", t.pkg, t.name))
		}
	}
	return errors.Join(r.judge(all), err)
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
