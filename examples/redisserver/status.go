package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/hessonite/kv/examples/redisserver/internal/tui"
	kvnames "github.com/hessonite/kv/internal/names"
	"github.com/hessonite/kv/kvhttp"
)

// runStatus is the program with the argument "status": it returns the exit status. 1: no server
// answers, or a single look finds that somebody has to act.
func runStatus(ctx context.Context, args []string, out, errs io.Writer) int {
	f := flag.NewFlagSet("redisserver status", flag.ContinueOnError)
	f.SetOutput(errs)
	addrs := f.String("addr", "127.0.0.1:7001",
		"addresses for clients of one server or more, with commas between; the others are found")
	every := f.Duration("every", time.Second, "time between two looks")
	once := f.Bool("once", false, "look once (as when the output is no terminal)")
	password := f.String("password", os.Getenv("REDISSERVER_PASSWORD"), "password of the servers")
	ca := f.String("tls-ca", "", "authorities of the servers' certificates, PEM: speak TLS")
	if err := f.Parse(args); errors.Is(err, flag.ErrHelp) {
		return 0
	} else if err != nil {
		return 2
	}
	if *every <= 0 || f.NArg() > 0 {
		fmt.Fprintln(errs,
			"redisserver: -every must be above zero, and there are no arguments but flags")
		return 2
	}
	known, err := statusAddresses(f, *addrs)
	if err != nil {
		fmt.Fprintln(errs, "redisserver:", err)
		return 2
	}
	o := tui.Options{Addrs: known, Password: *password, Every: *every, Once: *once}
	if *ca != "" {
		if o.TLS, err = rootsOf(*ca); err != nil {
			fmt.Fprintln(errs, "redisserver:", err)
			return 2
		}
	}
	if err := tui.Run(ctx, out, o); err != nil {
		fmt.Fprintln(errs, "redisserver:", err)
		return 1
	}
	return 0
}

// statusAddresses reads -addr.
func statusAddresses(f *flag.FlagSet, list string) ([]string, error) {
	errs := emptyFlags(f)
	var all []string
	for _, a := range strings.Split(list, ",") {
		if a = strings.TrimSpace(a); a == "" {
			continue
		}
		if err := checkAddress(a); err != nil {
			errs = append(errs, fmt.Errorf("-addr: %w", err))
		}
		all = append(all, a)
	}
	return all, errors.Join(errs...)
}

// CLUSTER REPORT asks all nodes and voters, and answers the JSON of kvctl status.
func clusterReport(c *client, _ [][]byte) {
	ctx, cancel := context.WithTimeout(c.ctx, tui.ReportTimeout)
	defer cancel()
	var text []byte
	report, err := kvhttp.Survey(ctx, c.s.node)
	if err == nil {
		text, err = json.Marshal(report)
	}
	if err != nil {
		c.refused(err)
		return
	}
	c.Value(kvnames.EscapeJSON(text))
}
