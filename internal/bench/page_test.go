package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPageShowsScreensWithTheOriginOfEachRow(t *testing.T) {
	r := &results{Works: map[string]*measured{}}
	for name, commit := range map[string]string{"screens-first": "aaa", "screens-city": "bbb"} {
		m := runsOf(cpuFigure, map[string][]float64{laneKV: {4000}, lanePostgres: {2000}})
		m.Commit, m.Machine, m.Method = commit, "a machine", "a method"
		r.merge(name, m, false)
	}
	file := filepath.Join(t.TempDir(), "page.md")
	ask := func(table string) error {
		page := "<!-- internal/bench -render writes this table of " + table + " -->\n" +
			"stale\n<!-- end of the table -->\n"
		must(t, os.WriteFile(file, []byte(page), 0o600))
		return r.renderPage(file)
	}
	must(t, ask("screens"))
	page, err := os.ReadFile(file)
	must(t, err)
	for _, want := range []string{
		"| 4.0 ms (4.0–4.0) | 2.0 ms (2.0–2.0) | **0.50** |",
		"- Rows 1: Commit aaa on a machine. Runs: 1, with a method.",
		"- Rows 2: Commit bbb on a machine.",
	} {
		if !strings.Contains(string(page), want) {
			t.Errorf("the page lacks %q:\n%s", want, page)
		}
	}
	if strings.Contains(string(page), "stale") {
		t.Errorf("the old table is still there:\n%s", page)
	}
	if ask("nothing") == nil {
		t.Error("a table with an unknown name was left empty without an error")
	}
}
