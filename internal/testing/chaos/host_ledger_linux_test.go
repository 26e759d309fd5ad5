package chaos

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// verdict says what came of a request, and whether that keeps the promise.
func (r *request) verdict() (text string, kept bool) {
	switch {
	case r.present && (r.Err == "absent" || r.Err == "" && r.Value != r.Key):
		return "an acknowledged key was not read", false
	case r.Err == "", r.Err == "absent":
		return "succeeded", true
	case r.Err == "silent":
		return "no answer, its own host has ended", r.hostDown
	case r.majorityDown:
		return "error, a majority was down", true
	case r.hostDown && (r.primaryDead || r.otherDead):
		return "error, its own host hung", true
	case r.Kind == callSet && r.Err == "unknown" && r.waking:
		return "plain Set of unknown outcome, its own host had just hung", true
	case r.Kind == callSet && r.Err == "unknown" && !r.primaryDead:
		// On an overloaded machine a primary hangs, and is replaced, without the test's doing. The
		// default run has to pass there too.
		return "plain Set of unknown outcome, the primary was not hit", *hostRounds == 0
	}
	return "error, a majority was up", false
}

// ledger judges requests, and holds them against the data in the end.
type ledger struct {
	f        *fleet
	requests []*request
	verdicts map[string]int
	longest  map[string][]time.Duration // of each round, by its kind
	// settler is the host that repeats requests of unknown outcome; nil: their own.
	settler *int
}

func newLedger(f *fleet) *ledger {
	return &ledger{f: f, verdicts: map[string]int{}, longest: map[string][]time.Duration{}}
}

// enter judges the requests of a round, and logs the first of each kind of error. It returns how
// long the longest took whose host stayed up. All hosts have to be up.
func (l *ledger) enter(requests []*request) (longest time.Duration) {
	t, seen := l.f.t, map[string]bool{}
	for _, r := range requests {
		text, kept := r.verdict()
		l.verdicts[text]++
		if !kept {
			t.Fail()
		}
		if kind := text + r.Text; !seen[kind] && (!kept || r.Err != "" && r.Err != "absent") {
			seen[kind] = true
			t.Logf("  %s (allowed: %v): %s %q on n%d at %s, after %v: %s", text, kept, r.Kind,
				r.Key, r.host+1, r.began.Format(timeOfDay), r.took.Round(time.Millisecond), r.Text)
		}
		if !r.hostDown {
			longest = max(longest, r.took)
		}
		// Only after the verdict: the same ID settles the outcome, so that the count is exact.
		if r.Err != "" && (r.Kind == callAddOnce || r.Kind == callSetOnce) {
			if r.Result = l.f.procs[*cmp.Or(l.settler, &r.host)].ask(r.Call); r.Err != "" {
				t.Errorf("%s, sent again after the round: %s", r.Kind, r.Text)
			}
		}
	}
	l.requests = append(l.requests, requests...)
	return longest
}

// check verifies that what was acknowledged is in a Dump, and what was refused is not.
func (l *ledger) check(dump map[string]string) {
	keys, counters := 0, map[string][]*request{}
	for _, r := range l.requests {
		if r.Kind == callAdd || r.Kind == callAddOnce {
			counters[r.Key] = append(counters[r.Key], r)
		}
		if r.Kind != callSet && r.Kind != callSetOnce {
			continue
		}
		switch _, value, there := strings.Cut(dump[r.Key], " "); {
		case r.Err == "" && value != r.Key:
			l.f.t.Errorf("%s of %s is lost: %q", r.Key, r.began.Format(timeOfDay), value)
		case r.Err == "failed" && there:
			l.f.t.Errorf("%s is there, and was refused: %s", r.Key, r.Text)
		case r.Err == "":
			keys++
		}
	}
	l.f.t.Logf("%d acknowledged keys are on every host", keys)
	exact := 0
	for key, adds := range counters {
		if l.checkCounter(key, adds, dump) {
			exact++
		}
	}
	l.f.t.Logf("%d of %d counters had to be exact, among them one of %d Adds with Once",
		exact, len(counters), len(counters[callAddOnce]))
}

// checkCounter verifies that each Add has counted once. It reports whether all outcomes were known.
func (l *ledger) checkCounter(key string, adds []*request, dump map[string]string) bool {
	sums, open := map[string]bool{}, 0
	for _, r := range adds {
		switch {
		case r.Err == "failed":
		case r.Err != "":
			open++
		case sums[r.Value]:
			l.f.t.Errorf("%s has returned %s twice", key, r.Value)
		default:
			sums[r.Value] = true
		}
	}
	_, value, _ := strings.Cut(dump[key], " ")
	if n, _ := strconv.Atoi(value); n < len(sums) || n > len(sums)+open {
		l.f.t.Errorf("%s is %q: %d acknowledged, %d of unknown outcome",
			key, value, len(sums), open)
	}
	return open == 0
}

func (l *ledger) report() {
	for _, text := range slices.Sorted(maps.Keys(l.verdicts)) {
		l.f.t.Logf("%6d requests: %s", l.verdicts[text], text)
	}
	for _, kind := range slices.Sorted(maps.Keys(l.longest)) {
		l.f.t.Logf("%-10s the longest request of a round: %s", kind, spread(l.longest[kind]))
	}
}

// timeOfDay is the form in which a moment can be found in the hosts' logs.
const timeOfDay = "15:04:05.000"

func spread(times []time.Duration) string {
	slices.Sort(times)
	n := len(times)
	return fmt.Sprintf("median %.2f s, %.2f to %.2f s, of %d",
		(times[(n-1)/2]+times[n/2]).Seconds()/2, times[0].Seconds(), times[n-1].Seconds(), n)
}
