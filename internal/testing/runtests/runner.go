package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

type runner struct {
	out     io.Writer
	reports string  // a folder, or "" for no reports
	change  *change // nil without a base
}

// test fails if no test runs, so that a renamed test cannot drop out of a step unnoticed.
func (r *runner) test(args []string) error {
	results, err := goTest(args...)
	if err != nil {
		return err
	}
	err = r.showFailures(results)
	var lines []string
	for _, t := range results {
		if t.name != "" && t.action != "skip" {
			lines = append(lines, fmt.Sprintf("%s\t%.2f\t%s\t%s\n", t.action, t.seconds, t.pkg, t.name))
		}
	}
	if err == nil && len(lines) == 0 {
		return errors.New("no test has run")
	}
	return errors.Join(err, r.report(strings.Join(lines, "")))
}

// showFailures prints the results that have failed. It returns an error if there are any.
func (r *runner) showFailures(results []*result) (err error) {
	for _, t := range results {
		if t.failed() {
			fmt.Fprintf(r.out, "%s", t.output)
			err = errors.Join(err, fmt.Errorf("failed: %s %s", t.pkg, t.name))
		}
	}
	return err
}

// report appends to the file results in one write, because several steps may run at once.
func (r *runner) report(text string) error {
	if r.reports == "" {
		return nil
	}
	name := filepath.Join(r.reports, "results")
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}
