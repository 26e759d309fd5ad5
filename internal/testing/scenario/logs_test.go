//go:build heavy

package scenario

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/replica"
)

var rewriteLogs = flag.Bool("rewrite-logs", false, "rewrite testdata/logs.golden with what is logged now")

// logged collects what the hosts of a cluster log at INFO and above.
type logged struct {
	mu    sync.Mutex
	b     bytes.Buffer
	hosts map[int]*hostLog // of the running processes
}

// hostLog is the log of one process. A dead process logs nothing more.
type hostLog struct {
	all *logged
	i   int
}

func (l *logged) host(i int) hclog.Logger {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hosts[i] == nil {
		l.hosts[i] = &hostLog{l, i}
	}
	return hclog.New(&hclog.LoggerOptions{Output: l.hosts[i], Level: hclog.Info, DisableTime: true})
}

func (h *hostLog) Write(p []byte) (int, error) {
	h.all.mu.Lock()
	defer h.all.mu.Unlock()
	if h.all.hosts[h.i] == h {
		return h.all.b.Write(p)
	}
	return len(p), nil
}

func (l *logged) dies(i int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.hosts, i)
}

func (l *logged) take() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.b.Reset()
	return l.b.String()
}

var logVaries = []struct {
	what *regexp.Regexp
	with string
}{
	{regexp.MustCompile(`\b[0-9a-f]{8,32}\b`), "ID"},
	{regexp.MustCompile(`\b(mem://)?n[1-3]\b`), "NODE"},
	{regexp.MustCompile(`\b[0-9]+(\.[0-9]+)?(ns|µs|ms|s)?\b`), "#"},
	{regexp.MustCompile(` error=.*`), " error=…"}, // depends on which of several tries failed
}

// mayBe matches everyday lines that depend on which node is faster. Only their number matters.
var mayBe = regexp.MustCompile(`^\[INFO\]  (state changed|caught up with the primary|waiting to be in sync|the coordinator does not answer yet|raft: this voter leads)`)

// alike returns each different line once, sorted. Which host logs a line, when and how often,
// depends on who leads.
func alike(text string) []string {
	for _, v := range logVaries {
		text = v.what.ReplaceAllString(text, v.with)
	}
	lines := strings.Split(strings.TrimSpace(text), "\n")
	lines = slices.DeleteFunc(lines, mayBe.MatchString)
	slices.Sort(lines)
	return slices.Compact(lines)
}

// The log that an operator reads stays as it is in testdata/logs.golden, in ordinary operation and
// after failures. No event floods it.
func TestLogs(t *testing.T) {
	testkit.Slow(t)
	var got strings.Builder
	var floods []string
	bubble(t, func(t *testing.T) {
		l := &logged{hosts: map[int]*hostLog{}}
		c := &raftCluster{t: t, auto: true, dir: t.TempDir(), logger: l.host}
		kill := func(i int) { l.dies(i); c.kill(i) }
		rest := func() { time.Sleep(10 * time.Second); l.take() }
		phase := func(name string, most int) {
			time.Sleep(10 * time.Second)
			text := l.take()
			fmt.Fprintf(&got, "# %s\n%s\n\n", name, strings.Join(alike(text), "\n"))
			if n := strings.Count(text, "\n"); n > most {
				floods = append(floods, fmt.Sprintf("%s: %d lines, want %d at most:\n%s", name, n, most, text))
			}
		}
		c.start(3)
		c.joined()
		phase("three hosts are started for the first time", 60)

		ctx := within(t, time.Hour)
		lead := c.beside()
		rest()
		for _, i := range []int{(lead + 1) % 3, (lead + 2) % 3, lead} {
			must(t, c.nodes[i].Shutdown(ctx))
			// A voter that closes passes its leadership on. After a kill the election takes a random
			// time, now and then longer than a lease.
			l.dies(i)
			c.shut(i)
			kill(i)
			c.revive(i)
			must(t, c.nodes[i].Join(ctx, "orders"))
			c.inSync(3)
		}
		phase("each host is restarted", 100)

		lead = c.beside()
		rest()
		kill(lead)
		must(t, c.nodes[(lead+1)%3].Wait(ctx, func(kv.Status) bool { return c.leads() >= 0 }))
		phase("the primary dies, and another node takes over", 40)
		c.revive(lead)
		must(t, c.nodes[lead].Join(ctx, "orders"))
		c.inSync(3)
		phase("it comes back", 40)

		away := (c.beside() + 1) % 3
		rest()
		kill(away)
		time.Sleep(time.Minute)
		phase("a replica is dead for a minute", 20)
		// A host listens before it has opened its coordinator. That is no cause for a warning.
		c.ends[away] = c.network.Node(c.id(away))
		time.Sleep(1500 * time.Millisecond)
		c.open(away)
		must(t, c.nodes[away].Join(ctx, "orders"))
		must(t, c.nodes[away].Wait(ctx, func(s kv.Status) bool { return s.State == replica.Following }))
		phase("it comes back", 40)
	})
	for _, f := range floods {
		t.Error(f)
	}
	const file = "testdata/logs.golden"
	if *rewriteLogs {
		must(t, os.WriteFile(file, []byte(got.String()), 0o644))
	}
	want, err := os.ReadFile(file)
	must(t, err)
	if got.String() != string(want) {
		t.Errorf("the log has changed; if it is as an operator wants it, run this test with -args -rewrite-logs. Got\n%s", got.String())
	}
}
