//go:build heavy

package health

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// Each paragraph of a .txt file in testdata drives Judge on three hosts, through the model in
// world_test.go. At first a leads, b and c are in sync, and one caller writes about 35 times a
// second. A script lists everything that happens, as expect: lines. go test -run 'Scripts|Hours'
// -update rewrites those, so read its changes.
//
// These may follow "at TIME":
//
//   - "HOST FAULT", "all FAULT": The fault begins, and stays until "HOST heals" or "HOST restarts".
//   - "… for 1s": It lasts that long. "1s..3s" is drawn at random.
//   - "… for 1s after 5s": It comes again and again. "~5s" is a second plus a random time with that
//     mean.
//   - "set FLAG", "unset FLAG": An option or a circumstance.
//   - "seed N": Other random numbers.
//   - "check": Fails if the primary has moved, or a copy was out for more than 1 % of the time.
//   - "end": Only lets time pass.
//
// These are the faults and flags:
//
//   - Disks: "commits in 20ms", "hangs", "is full", "fails".
//   - Links: "is delayed by 20ms", "loses 1%", "breaks every 2s", "is cut off", "is cut from HOST",
//     "closes its port".
//   - Processes: "is starved by 200ms", "stops", "dies".
//   - Places: "is away by 150ms", "is in the primary zone".
//   - Flags: "KeepSlowReplicas", "SidelineFar", "manual-failover", "paused", "bare" (without
//     kvhost), "idle", "large-values", "no-lease", "operator-busy", "hand-overs-fail",
//     "failovers-fail" (each promotes the old primary).

var update = flag.Bool("update", false, "rewrite the scripts' expectations")

// TestScripts replays testdata/*.txt.
func TestScripts(t *testing.T) {
	for _, file := range scriptFiles(t) {
		t.Run(file, func(t *testing.T) { replayFile(t, file) })
	}
}

// TestEqualHours replays an hour of each kind of equal hosts.
func TestEqualHours(t *testing.T) {
	testkit.Slow(t)
	replayFile(t, hoursFile)
}

var hoursFile = filepath.Join("testdata", "equal-hours.txt")

// A rule is needed if a script that uses it has another outcome without it.
func TestEveryRuleIsNeeded(t *testing.T) {
	testkit.Slow(t)
	type place struct{ table, row int }
	tables, needed := [...]table{roleTable, memberTable}, map[place]bool{}
	for _, file := range scriptFiles(t) {
		for _, script := range scriptsOf(t, file) {
			watched, used := tables, map[place]bool{}
			for i := range tables {
				watched[i] = slices.Clone(tables[i])
				for j, r := range tables[i] {
					watched[i][j].applies = func(l *look, m *member) bool {
						applies := r.applies(l, m)
						used[place{i, j}] = used[place{i, j}] || applies
						return applies
					}
				}
			}
			want, _ := replay(script, newWorld(watched[0], watched[1]))
			for p, is := range used {
				if fewer := tables; is && !needed[p] {
					fewer[p.table] = slices.Delete(slices.Clone(fewer[p.table]), p.row, p.row+1)
					got, _ := replay(script, newWorld(fewer[0], fewer[1]))
					needed[p] = got != want
				}
			}
		}
	}
	for i := range tables {
		for j, r := range tables[i] {
			if !needed[place{i, j}] {
				t.Errorf("no script needs the rule %q", r.text)
			}
		}
	}
}

func scriptFiles(t *testing.T) []string {
	files, _ := filepath.Glob(filepath.Join("testdata", "*.txt"))
	if len(files) == 0 {
		t.Fatal("there are no scripts")
	}
	return slices.DeleteFunc(files, func(file string) bool { return file == hoursFile })
}

func scriptsOf(t *testing.T, file string) []string {
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(b)), "\n\n")
}

func replayFile(t *testing.T, file string) {
	var all []string
	for _, script := range scriptsOf(t, file) {
		got, err := replay(script, newWorld(roleTable, memberTable))
		if all = append(all, got); err != nil {
			t.Errorf("%v:\n%s", err, got)
		} else if got != script && !*update {
			t.Errorf("got:\n%s\nwant:\n%s", got, script)
		}
	}
	if *update {
		if err := os.WriteFile(file, []byte(strings.Join(all, "\n\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// replay returns the script with what has happened in place of what it expects.
func replay(script string, w *world) (_ string, err error) {
	var out []string
	line := func(at time.Duration, text string) {
		out = append(out, fmt.Sprintf("at %-7v %s", at, text))
	}
	defer func() {
		if bad, ok := recover().(badScript); ok {
			err = bad
		}
	}()
	for text := range strings.SplitSeq(script, "\n") {
		words := strings.Fields(text)
		if len(words) < 3 || words[0] != "at" {
			out = append(out, text)
			continue
		}
		if words[2] == "expect:" {
			continue
		}
		w.runUntil(duration(words[1]))
		for _, e := range w.story {
			line(e.at, "expect: "+e.text)
		}
		w.story = nil
		line(w.now, strings.Join(words[2:], " "))
		if failure := w.do(words[2:]); failure != nil {
			err = failure
		}
	}
	return strings.Join(out, "\n"), err
}

type badScript struct{ error }

func duration(s string) time.Duration {
	d, err := time.ParseDuration(s)
	if err != nil {
		panic(badScript{err})
	}
	return d
}

// do carries out one command.
func (w *world) do(words []string) error {
	switch words[0] {
	case "end":
	case "set", "unset":
		w.flags[words[1]] = words[0] == "set"
	case "seed":
		n, _ := strconv.ParseUint(words[1], 10, 64)
		w.random = rand.New(rand.NewPCG(n, 1))
	case "check":
		if w.epoch > 1 || w.short > w.now/100 {
			return fmt.Errorf("%d terms, and two copies for %v, want 1 and 1 %%", w.epoch, w.short)
		}
	case "all":
		for _, h := range w.hosts {
			w.change(h, words[1:])
		}
	default:
		h := w.host(words[0])
		if h == nil {
			return fmt.Errorf("unknown command %q", words)
		}
		w.change(h, words[1:])
	}
	return nil
}

// change gives a host a fault: for good, once, or in turns.
func (w *world) change(h *host, words []string) {
	i := slices.Index(words, "for")
	if i < 0 {
		w.set(h, words, true)
		return
	}
	t := &turn{set: func(on bool) { w.set(h, words[:i], on) }, bad: w.span(words[i+1]),
		good: func() time.Duration { return 1000 * time.Hour }}
	if len(words) > i+3 { // for BAD after GOOD
		t.good = w.span(words[i+3])
		t.next = w.now + t.good()
	}
	h.turns = append(h.turns, t)
}

// span reads 2s, 1s..3s (any of these), or ~2s (exponential, with that mean).
func (w *world) span(s string) func() time.Duration {
	if mean, ok := strings.CutPrefix(s, "~"); ok {
		return func() time.Duration {
			return time.Second + time.Duration(w.random.ExpFloat64()*float64(duration(mean)))
		}
	}
	least, most, varies := strings.Cut(s, "..")
	return func() time.Duration {
		if !varies {
			return duration(s)
		}
		room := duration(most) - duration(least)
		return duration(least) + time.Duration(w.random.Int64N(int64(room)))
	}
}

func (w *world) set(h *host, words []string, on bool) {
	switches := map[string]*bool{"hangs": &h.hangs, "is full": &h.full, "fails": &h.failed,
		"dies": &h.dead, "stops": &h.stopped, "is cut off": &h.cut, "closes its port": &h.closed,
		"is in the primary zone": &h.info.Preferred}
	times := map[string]*time.Duration{"commits in": &h.disk, "is starved by": &h.delay,
		"is delayed by": &h.slowLink, "is away by": &h.distance, "breaks every": &h.breaksEvery}
	all, last := strings.Join(words, " "), words[len(words)-1]
	switch verb := strings.Join(words[:len(words)-1], " "); {
	case switches[all] != nil:
		*switches[all] = on
	case times[verb] != nil:
		if *times[verb] = 0; on {
			*times[verb] = duration(last)
		}
	case verb == "loses":
		percent, _ := strconv.ParseFloat(strings.TrimSuffix(last, "%"), 64)
		h.loss = percent / 100
	case verb == "is cut from":
		h.cutFrom = w.host(last)
	case all == "restarts":
		h.process, h.memory, h.member.Health.Trouble = h.process+1, Memory{}, 0
		fallthrough
	case all == "heals":
		h.faults, h.turns = faults{}, nil
	default:
		panic(badScript{fmt.Errorf("unknown fault %q", all)})
	}
}
