package main

import (
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/bench/millions"
)

func TestMillions(t *testing.T) {
	kept := smokeMillions(t, laneKV, millions.Check, millions.Backup, millions.Archive,
		millions.LiveHeap, millions.SlowestUpdate)
	table := kept.millionsTable()
	for _, want := range []string{"| Task | Hessonite, 1 million |\n", "failed meanwhile | 0 |"} {
		if !strings.Contains(table, want) {
			t.Errorf("the table lacks %q:\n%s", want, table)
		}
	}
}

// smokeMillions wants the figures that both stores have, and some more.
func smokeMillions(t *testing.T, store string, more ...string) *results {
	kept := measureTiny(t, "millions", store)
	all := append(more, millions.Load, millions.Scan, millions.Delete, millions.Index)
	for _, figure := range all {
		if s, _ := kept.of(ref{"millions-1000000", store, figure}); s.median <= 0 {
			t.Errorf("%s is %g", figure, s.median)
		}
	}
	return kept
}
