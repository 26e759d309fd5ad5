package main

import (
	"errors"
	"fmt"
	"io"
	"os"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) error {
	r := runner{out: out, reports: os.Getenv("CI_REPORTS")}
	switch {
	case r.reports == "":
		return errors.New("CI_REPORTS must name a folder for the results")
	case len(args) > 0 && args[0] == "test":
		return r.test(args[1:])
	case len(args) > 0 && args[0] == "heavy":
		return r.heavy(args[1:])
	case len(args) > 1 && args[0] == "repeat":
		return r.repeat(args[1], args[2:])
	}
	return errors.New("usage: runtests test ARG… | heavy FLAG… | repeat COMMIT FLAG…")
}
