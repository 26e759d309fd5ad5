package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
)

// result is one run of a top-level test. Without a name, it is that of a whole package.
type result struct {
	pkg, name string
	action    string // pass, fail or skip; empty if the process died first
	seconds   float64
	output    []byte // with that of the subtests; kept only if the test has failed
}

func (r *result) failed() bool { return r.action != "pass" && r.action != "skip" }

// goTest runs go test. It returns an error only if the results do not explain why that has failed.
func goTest(args ...string) ([]*result, error) {
	var stderr strings.Builder
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	cmd.Stderr = &stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	results, unread := readResults(events)
	_, _ = io.Copy(io.Discard, events) // or the command could not end after an error
	err = cmd.Wait()
	ended := cmd.ProcessState.ExitCode() == 1 && slices.ContainsFunc(results, (*result).failed)
	if unread != nil || err != nil && !ended {
		return nil, fmt.Errorf("%v: %w\n%s", cmd, errors.Join(err, unread), &stderr)
	}
	return results, nil
}

func readResults(events io.Reader) (results []*result, err error) {
	running := map[[2]string]*result{}
	builds := map[string]string{}
	for in := json.NewDecoder(events); ; {
		var e struct {
			Action, Package, Test, Output, ImportPath, FailedBuild string
			Elapsed                                                float64
		}
		if err := in.Decode(&e); errors.Is(err, io.EOF) {
			return results, nil
		} else if err != nil {
			return nil, err
		}
		if e.Package == "" {
			builds[e.ImportPath] += e.Output
			continue
		}
		name, _, isSubtest := strings.Cut(e.Test, "/")
		key := [2]string{e.Package, name}
		if !isSubtest && (e.Action == "start" || e.Action == "run") {
			running[key] = &result{pkg: e.Package, name: name}
			results = append(results, running[key])
		}
		r := running[key]
		if r == nil { // output of a test that has ended
			r = running[[2]string{e.Package, ""}]
		}
		if r == nil {
			return nil, fmt.Errorf("an event of a package that does not run: %+v", e)
		}
		if !strings.HasPrefix(e.Output, "=== ") {
			r.output = append(r.output, e.Output+builds[e.FailedBuild]...)
		}
		// The time of a test does not include that of its parallel subtests.
		r.seconds = max(r.seconds, e.Elapsed)
		if e.Test == r.name && slices.Contains([]string{"pass", "fail", "skip"}, e.Action) {
			delete(running, key)
			r.action = e.Action
			if !r.failed() {
				r.output = nil
			}
		}
	}
}
