package kvctl

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/names"
	"github.com/hessonite/kv/kvhttp"
)

// These are the exit statuses that the help of status lists.
const (
	statusBad     exitStatus = 1
	statusUnknown exitStatus = 3
	statusWarns   exitStatus = 4
)

// statusTimeout is how long one address has before the next is asked too. A report takes two
// seconds while a node hangs.
const statusTimeout = 3 * time.Second

const statusAbout = `Says whether reads and writes work, how many copies the data has, and how old
the last good backup is. Then it shows problems and their remedies, work in
progress, groups and voters. It needs no quorum.
Addresses that belong to different clusters are a problem, and no wait succeeds.

-wait waits for one of these. Each includes the one before it.
  serving   all slots take reads and writes
  insync    all members are in sync (or far), all voters vote: one host may stop
  healthy   all nodes answer, all parts run, and nothing needs an operator now
  settled   no sync, move, split or drain is under way or planned
It outlasts addresses that do not answer. Limit it with -timeout.

The exit status is
  0   no problem, or -wait has succeeded
  1   slots are not served, an operator must act now, or -wait has given up
  3   no address has sent a report
  4   all slots are served, but there are warnings`

func statusCommand() command {
	return command{
		name: "status", summary: "show the whole cluster, its problems and their remedies",
		about: statusAbout, online: true,
		examples: `kvctl status
kvctl status -watch
# between two hosts of a rolling restart
kvctl status -wait healthy -timeout 10m`,
		setup: func(f *flag.FlagSet) action {
			var s statusRun
			f.BoolVar(&s.json, "json", false, "print JSON; with -watch, one report a line")
			f.BoolVar(&s.watch, "watch", false, "keep showing the latest report")
			f.Func("wait", "wait until it is `serving|insync|healthy|settled`", s.goal.set)
			return s.run
		},
	}
}

// statusRun is one run of the command.
type statusRun struct {
	json, watch bool
	goal        statusGoal

	*console
	client *client
	shown  string // by the last update
}

func (s *statusRun) run(ctx context.Context, c *console, _ []string) (err error) {
	s.console = c
	s.client, err = connect(c)
	if err != nil {
		return err
	}
	if s.watch || s.goal.name != "" {
		return s.follow(ctx)
	}
	return s.finish(s.client.fetchStatus(ctx))
}

// finish prints the last outcome unless -watch has, and returns its exit status.
func (s *statusRun) finish(a statusReport) error {
	if a.err != nil {
		s.complain("no report: " + a.err.Error())
		return statusUnknown
	}
	if !s.watch {
		if _, err := io.WriteString(s.out, s.format(a.ClusterReport)); err != nil {
			return err
		}
	}
	switch {
	case !a.Serving || a.Verdict == kvhttp.VerdictAct:
		return statusBad
	case len(a.Problems) > 0:
		return statusWarns
	}
	return nil
}

func (s *statusRun) format(r kvhttp.ClusterReport) string {
	if !s.json {
		return statusText(r)
	}
	b, _ := json.Marshal(r) // it came from JSON
	if !s.watch {
		b, _ = json.MarshalIndent(r, "", "  ")
	}
	return string(names.EscapeJSON(b)) + "\n"
}

// statusReport is the report of a cluster, or why there is none.
type statusReport struct {
	kvhttp.ClusterReport
	err    error
	denied bool // asking again will not help
	from   int  // index of the address
	mixed  bool // the addresses belong to different clusters
}

// fetchStatus returns a report, with a problem added if the addresses belong to different clusters.
// No host may know of that: it sees only those that it talks to.
func (cl *client) fetchStatus(ctx context.Context) statusReport {
	found := cl.clusters(ctx)
	a := cl.fetchReport(ctx)
	a.mixed = len(found) > 1
	if !a.mixed {
		return a
	}
	if a.err != nil {
		a.err = errors.Join(a.err, found.refusal())
		return a
	}
	a.Problems = slices.Insert(a.Problems, 0, found.problem())
	a.Verdict = kvhttp.VerdictAct
	a.Healthy = false
	a.Settled = false
	a.Text = fmt.Sprintf("The addresses belong to %d clusters. This report is only of that at %s.",
		len(found), cl.addrs[a.from])
	return a
}

// fetchReport returns the first report of a node that finds a quorum, or else the one with the
// latest view. A node that is cut off would call a cluster dead that serves.
func (cl *client) fetchReport(ctx context.Context) statusReport {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	all := len(cl.addrs)
	first := int(cl.lastGood.Load())
	answers := make(chan statusReport, all)
	var got []statusReport
	for asked := 0; len(got) < all; {
		i := (first + asked) % all
		if asked < all {
			asked++
			asking.Go(func() { answers <- cl.askForReport(ctx, i) })
		}
		select {
		case a := <-answers:
			if a.err == nil && (a.Quorum == nil || a.Quorum.Leader != "") {
				cl.lastGood.Store(int64(a.from))
				return a
			}
			got = append(got, a)
		case <-time.After(statusTimeout):
			best := bestReport(got)
			if asked == all && len(got) > 0 && best.err == nil {
				return best
			}
		}
	}
	return bestReport(got)
}

// askForReport asks the address with an index.
func (cl *client) askForReport(ctx context.Context, i int) statusReport {
	a := statusReport{from: i}
	addr := cl.addrs[i]
	err := cl.getReport(ctx, addr, &a.ClusterReport)
	a.denied = admin.KindOf(err) == admin.Denied
	if err == nil && a.Format != kvhttp.Format {
		a.denied = true
		err = fmt.Errorf("its report has format %d; install the kvctl of its release", a.Format)
	}
	if err != nil {
		a.err = fmt.Errorf("%s: %w", addr, err)
	}
	return a
}

// getReport is get with more time for a process that shows that it runs. A starved one may wait
// half a minute for a node that hangs.
func (cl *client) getReport(ctx context.Context, addr string, into *kvhttp.ClusterReport) error {
	var probe sync.WaitGroup
	defer probe.Wait()
	ctx, cancel := context.WithTimeout(ctx, getTimeout+cluster.MaxStretchedLease)
	defer cancel()
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	silent := time.AfterFunc(getTimeout, func() { giveUp(context.DeadlineExceeded) })
	defer silent.Stop()
	probe.Go(func() {
		select {
		case <-time.After(statusTimeout):
			if cl.get(ctx, addr, "nodes", new([]string)) == nil {
				silent.Stop()
			}
		case <-ctx.Done():
		}
	})
	return cl.call(ctx, http.MethodGet, addr, "status", nil, into)
}

// bestReport returns the report with the latest view, or else all errors.
func bestReport(answers []statusReport) statusReport {
	best := statusReport{denied: true}
	found := false
	for _, a := range answers {
		if a.err == nil && (!found || a.View > best.View) {
			best = a
			found = true
		} else if !found {
			best.err = errors.Join(best.err, a.err)
			best.denied = best.denied && a.denied
		}
	}
	return best
}
