package cluster

import (
	"context"
	"encoding/json"
	"flag"
	"io"

	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/names"
	"github.com/hessonite/kv/kvhttp"
)

// These are the exit statuses that the help of status lists.
const (
	statusBad     console.ExitStatus = 1
	statusUnknown console.ExitStatus = 3
	statusWarns   console.ExitStatus = 4
)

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

func StatusCommand() console.Command {
	return console.Command{
		Name: "status", Summary: "show the whole cluster, its problems and their remedies",
		About: statusAbout, Online: true,
		Examples: `kvctl status
kvctl status -watch
# between two hosts of a rolling restart
kvctl status -wait healthy -timeout 10m`,
		Setup: func(f *flag.FlagSet) console.Action {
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

	*console.Console
	client *client.Client
	shown  string // by the last update
}

func (s *statusRun) run(ctx context.Context, c *console.Console, _ []string) (err error) {
	s.Console = c
	s.client, err = client.Connect(c)
	if err != nil {
		return err
	}
	if s.watch || s.goal.name != "" {
		return s.follow(ctx)
	}
	return s.finish(s.client.FetchStatus(ctx))
}

// finish prints the last outcome unless -watch has, and returns its exit status.
func (s *statusRun) finish(a client.Report) error {
	if a.Err != nil {
		s.Complain("no report: " + a.Err.Error())
		return statusUnknown
	}
	if !s.watch {
		if _, err := io.WriteString(s.Out, s.format(a.ClusterReport)); err != nil {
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
		return StatusText(r)
	}
	b, _ := json.Marshal(r) // it came from JSON
	if !s.watch {
		b, _ = json.MarshalIndent(r, "", "  ")
	}
	return string(names.EscapeJSON(b)) + "\n"
}
