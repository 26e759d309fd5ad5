package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/kvhttp"
)

const statusPause = 500 * time.Millisecond

// statusGoal is what -wait waits for. The zero goal is never reached.
type statusGoal struct {
	name string
	met  func(client.Report) bool
	// hold is how long it must be met. A process that was just told to stop still answers for a
	// moment, and planners need a second or two to notice a new host.
	hold  time.Duration
	since time.Time // zero while it is not met
}

func (g *statusGoal) set(name string) error {
	g.name = name
	g.hold = time.Second
	switch name {
	case "serving":
		g.met = func(a client.Report) bool { return a.Serving }
		g.hold = 0
	case "insync":
		g.met = func(a client.Report) bool { return a.InSync }
	case "healthy":
		g.met = func(a client.Report) bool { return a.Healthy }
	case "settled":
		g.met = func(a client.Report) bool { return a.Settled }
		g.hold = 3 * time.Second
	default:
		return errors.New("choose serving, insync, healthy or settled")
	}
	return nil
}

func (g *statusGoal) reachedBy(a client.Report) bool {
	if g.met == nil || a.Err != nil || a.Mixed || !g.met(a) {
		g.since = time.Time{}
		return false
	}
	if g.since.IsZero() {
		g.since = time.Now()
	}
	return time.Since(g.since) >= g.hold
}

// follow asks again and again, until the goal is reached or ctx ends.
func (s *statusRun) follow(ctx context.Context) error {
	last := s.client.FetchStatus(ctx)
	reached := false
	for !last.Denied {
		reached = s.goal.reachedBy(last)
		if err := s.update(last); err != nil {
			return err
		}
		if reached {
			break
		}
		select {
		case <-time.After(statusPause):
		case <-ctx.Done():
		}
		next := s.client.FetchStatus(ctx)
		if ctx.Err() != nil {
			break
		}
		last = next
	}
	err := s.finish(last)
	judged := err == nil || errors.Is(err, statusBad) || errors.Is(err, statusWarns)
	switch {
	case !judged || s.goal.name == "":
		return err
	case !reached:
		return fmt.Errorf("gave up waiting until the cluster is %s", s.goal.name)
	}
	return nil
}

// update shows what has changed: with -watch the report, and otherwise what -wait waits for.
func (s *statusRun) update(a client.Report) error {
	to := s.Errs
	text := ""
	switch {
	case a.Err != nil:
		text = console.Wrap("No report, trying again: "+a.Err.Error(), "")
	case s.watch:
		to = s.Out
		text = s.format(a.ClusterReport)
	case s.goal.since.IsZero():
		text = console.Wrap("Waiting: "+statusObstacle(a.ClusterReport), "")
	}
	if text == s.shown {
		return nil
	}
	s.shown = text
	switch {
	case !s.watch || s.json:
	case s.onTerminal():
		to = s.Out
		text = statusRedraw(text)
	default:
		text = "--- " + time.Now().UTC().Format(time.RFC3339) + "\n" + text
	}
	_, err := io.WriteString(to, text)
	return err
}

// statusObstacle returns the most likely reason why a goal is not met.
func statusObstacle(r kvhttp.ClusterReport) string {
	switch {
	case len(r.Work) > 0 && r.Verdict != kvhttp.VerdictAct:
		if w := r.Work[0]; w.Percent >= 0 {
			return fmt.Sprintf("%s (%d %%)", w.Text, int(w.Percent)/10*10)
		}
		return r.Work[0].Text
	case len(r.Problems) > 0:
		return r.Problems[0].Text
	}
	return "the members do not agree yet that they are in sync"
}

func (s *statusRun) onTerminal() bool {
	kind := s.Getenv("TERM")
	return kind != "" && kind != "dumb" && console.IsTerminal(s.Out)
}

// statusRedraw returns what replaces the content of a terminal by a text. It moves the cursor down
// without scrolling, so that the problems at the top stay visible if the text is too long.
func statusRedraw(text string) string {
	const home, clearLine, nextLine, clearRest = "\x1b[H", "\x1b[2K", "\r\x1b[B", "\x1b[J"
	return home + clearLine + strings.ReplaceAll(text, "\n", nextLine+clearLine) + clearRest
}
