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

func run(args []string, out io.Writer) (err error) {
	r := runner{out: out, reports: os.Getenv("CI_REPORTS")}
	if base := os.Getenv("CI_BASE"); base != "" {
		if r.change, err = readChange(base); err != nil {
			return err
		}
	}
	switch {
	case len(args) > 0 && args[0] == "test":
		return r.test(args[1:])
	case len(args) > 0 && args[0] == "repeat" && r.change != nil:
		return r.repeat(args[1:])
	case len(args) == 1 && args[0] == "changed" && r.change != nil:
		for _, file := range r.change.files {
			fmt.Fprintln(out, file)
		}
		return nil
	}
	return errors.New("usage: CI_BASE=COMMIT runtests changed | test ARG… | repeat ARG…")
}
