package node

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
)

func TestStarvationIsLoggedSparingly(t *testing.T) {
	var out strings.Builder
	var l starvationLog
	log, now := hclog.New(&hclog.LoggerOptions{Output: &out}), time.Now()
	for i, step := range []struct {
		delay   time.Duration
		seconds int
		line    string
	}{
		{StarvedFrom - 1, 60, ""},
		{time.Second, 3, ""}, {0, 1, ""}, {time.Second, 3, ""},
		{StarvedFrom, 60, "[WARN]  this process is starved"},
		{0, 20, ""}, {2 * time.Second, 10, ""},
		{0, 60, "no longer starved: longest_delay=2s"},
	} {
		out.Reset()
		for range step.seconds {
			now = now.Add(time.Second)
			l.note(log, step.delay, now)
		}
		got := out.String()
		if !strings.Contains(got, step.line) || strings.Count(got, "\n") != min(len(step.line), 1) {
			t.Errorf("step %d: %q", i, got)
		}
	}
}

// A load that follows the primary moves the role ever more rarely.
func TestHoldDownDoubles(t *testing.T) {
	w := &loadWatch{spells: map[cluster.NodeID]spell{mP.Node: {}, mR.Node: {}}}
	s := &situation{now: epoch0}
	change := func(to cluster.MemberID, want time.Duration) {
		t.Helper()
		s.group.Primary = to
		if w.relief.noteChange(w, s); w.relief.hold != want {
			t.Fatalf("the hold-down is %v, want %v", w.relief.hold, want)
		}
	}
	change(mS, 0)
	change(mP, 0) // S was not starved
	change(mR, holdMin)
	change(mP, 2*holdMin)
	s.now = s.now.Add(2 * holdMax)
	change(mR, holdMin)
}
