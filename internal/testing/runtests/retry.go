package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const furtherTries = 3

type runner struct {
	out     io.Writer
	reports string  // a folder, or "" for no reports
	change  *change // nil without a base
}

var (
	crash       = regexp.MustCompile(`(?m)DATA RACE|race detected|^(panic|fatal error): `)
	wrongAnswer = regexp.MustCompile(
		`(?i)\b(lost|acknowledged|wrong|got|want|expected|linearizable|serializable|seed)\b`)
	wantedTime = regexp.MustCompile(`\bwant (at (most|least) )?[0-9.hm]+[nµm]?s\b`)
	// Package testing prints this line after the last test.
	lastLine = regexp.MustCompile(`(?m)^FAIL$`)
)

// isFinal reports whether a failure gets no further try: a race, a crash, a lost write or a wrong
// answer. The last two are known by the words of the test. A test that names a seed is among them,
// because it compares the answers with a model.
func isFinal(r *result) bool {
	if r.action == "" || crash.Match(r.output) {
		return true
	}
	if r.name == "" {
		return !lastLine.Match(r.output) // it was not built, or some of its tests have not run
	}
	return wrongAnswer.Match(wantedTime.ReplaceAll(r.output, nil))
}

// test fails if no test runs, so that a renamed test cannot drop out of a step unnoticed.
func (r *runner) test(args []string) error {
	results, err := goTest(args...)
	if err != nil {
		return err
	}
	failed := r.showFailures(results)
	err = r.retry(failed, args)
	var lines []string
	for _, t := range results {
		if t.name != "" && t.action != "skip" {
			lines = append(lines, fmt.Sprintf("%s\t%.2f\t%s\t%s\n", t.action, t.seconds, t.pkg, t.name))
		}
	}
	if err == nil && len(lines) == 0 {
		return errors.New("no test has run")
	}
	return errors.Join(err, r.report("results", strings.Join(lines, "")))
}

// showFailures prints the results that have failed, and returns them.
func (r *runner) showFailures(results []*result) (failed []*result) {
	for _, t := range results {
		if t.failed() {
			failed = append(failed, t)
			fmt.Fprintf(r.out, "%s", t.output)
		}
	}
	return failed
}

// retry returns nil if each of the failed tests may run again, and then passes.
func (r *runner) retry(failed []*result, args []string) error {
	for _, t := range failed {
		explains := func(other *result) bool { return other.pkg == t.pkg && other.name != "" }
		if r.change == nil || isFinal(t) || !slices.ContainsFunc(failed, explains) {
			return fmt.Errorf("%s %s has failed, and gets no second try", t.pkg, t.name)
		}
		dir, err := output("go", "list", "-e", "-f={{.Dir}}", t.pkg)
		if err != nil {
			return err
		}
		if r.change.touches(dir, t.name) {
			return fmt.Errorf("%s %s has failed, and its file has changed", t.pkg, t.name)
		}
	}
	for _, t := range failed {
		if t.name == "" {
			continue
		}
		again, err := goTest(only(args, t.pkg, furtherTries, t.name)...)
		if err != nil {
			return err
		}
		passed := func(other *result) bool { return other.name == t.name && other.action == "pass" }
		if len(r.showFailures(again)) > 0 || !slices.ContainsFunc(again, passed) {
			return fmt.Errorf("%s %s has failed again", t.pkg, t.name)
		}
		t.action = "pass"
		fault := fmt.Sprintf("A fault to mend: %s %s failed, and then passed %d times.\n%s\n",
			t.pkg, t.name, furtherTries, t.output)
		if err := r.report("faults", fault); err != nil {
			return err
		}
	}
	return nil
}

// only changes the arguments of go test so that some tests of one package run count times.
func only(args []string, pkg string, count int, names ...string) []string {
	end := slices.Index(args, "-args")
	if end < 0 {
		end = len(args)
	}
	isPackage := func(arg string) bool { return !strings.HasPrefix(arg, "-") }
	selection := []string{"-run=^(" + strings.Join(names, "|") + ")$",
		fmt.Sprint("-count=", count), "-failfast", pkg}
	return slices.Concat(slices.DeleteFunc(slices.Clone(args[:end]), isPackage), selection, args[end:])
}

// report appends to a file in one write, because several steps may run at once.
func (r *runner) report(name, text string) error {
	if r.reports == "" {
		return nil
	}
	f, err := os.OpenFile(filepath.Join(r.reports, name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}
