//go:build heavy

package kvhttp

import (
	"strings"
	"testing"

	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

// A disk that is nearly full is to be dealt with now, whatever else the node does.
func TestFullDisk(t *testing.T) {
	f := in(replica.Row{State: replica.Primary})
	f.s.DiskFree, f.s.DiskBytes, f.s.DiskFull = 400<<20, 7<<30, true
	if s := diagnose.Summarize(f.picture()); s.Verdict != report.VerdictAct ||
		!strings.Contains(s.Text, "disk") {
		t.Errorf("%+v", s)
	}
}
