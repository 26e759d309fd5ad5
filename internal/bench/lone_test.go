package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/bench/lone"
)

// measureTiny runs works on a thousand records, and returns what they have kept.
func measureTiny(t *testing.T, what, stores string) *results {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	must(t, os.Chmod(filepath.Dir(tmp), 0o711)) // PostgreSQL does not run as root
	o := options{what: what, stores: stores, runs: 1, scale: 0.0001, records: 1_000_000,
		results: filepath.Join(t.TempDir(), "results.json")}
	must(t, o.measure(t.Context()))
	kept, err := readMeasured(o.results)
	must(t, err)
	return kept
}

func TestLone(t *testing.T) { smokeLone(t, laneKV) }

func smokeLone(t *testing.T, stores ...string) *results {
	kept := measureTiny(t, "lone-small", strings.Join(stores, ","))
	for _, row := range lone.Rows() {
		figure := rateFigure
		if row.Name == lone.Disk {
			figure = bytesFigure
		}
		for _, store := range stores {
			if s, _ := kept.of(ref{"lone-small-" + row.Name, store, figure}); s.median <= 0 {
				t.Errorf("%s of %s: %s is %g", row.Name, store, figure, s.median)
			}
		}
	}
	return kept
}

func TestTablesShowLossesToSQLite(t *testing.T) {
	m := &measured{Scale: 1, Commit: "aaa", Machine: "a machine", Method: "a method",
		Order: []string{laneKV, laneSQLite}, Versions: map[string]string{laneSQLite: "3.1"},
		Samples: map[string][]figures{
			laneKV:     {{cpuFigure: 99.8, rateFigure: 20_000}},
			laneSQLite: {{cpuFigure: 25, rateFigure: 40_000}},
		}}
	r := &results{Works: map[string]*measured{}}
	r.merge("lone-large-load", m, false)
	tables := r.pageTables()
	for _, c := range []struct{ table, want string }{
		{"lone-large", "| 100 µs | 25 µs | **0.25** | 20,000 | 40,000 | **0.50** |"},
		{"lone-large", "Commit aaa on a machine, with SQLite 3.1."},
		{"lone-small", unpublished},
		{"SQLite", "| Load a record | 20,000 | **40,000** |"},
	} {
		if !strings.Contains(tables[c.table], c.want) {
			t.Errorf("the table %s lacks %q:\n%s", c.table, c.want, tables[c.table])
		}
	}
}
