//go:build heavy

package node

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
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
