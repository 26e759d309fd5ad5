package main

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/kvprom"
)

// TestPageIsCurrent fails when what the collector shows and the page for readers have drifted
// apart.
func TestPageIsCurrent(t *testing.T) {
	const file = "../../docs/reference/metrics.md"
	got, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != page() {
		t.Errorf("%s does not show the metrics of package kvprom any more: run go generate in kvprom", file)
	}
}

// The page may shorten a help text, but it has a row for every metric.
func TestPageHasEveryMetric(t *testing.T) {
	text := page()
	for _, d := range slices.Concat(kvprom.Definitions(), kvprom.QueueDefinitions(),
		kvprom.MigrationDefinitions()) {
		rows := strings.Count(text, "\n| `"+d.Name+"` |") + strings.Count(text, "\n| `"+d.Name+"{")
		if rows != 1 {
			t.Errorf("%s has %d rows, want 1", d.Name, rows)
		}
	}
}

// The page has no column of types, because its introduction tells them by the names.
func TestNamesTellTheTypes(t *testing.T) {
	for _, d := range slices.Concat(kvprom.Definitions(), kvprom.QueueDefinitions(),
		kvprom.MigrationDefinitions()) {
		want := kvprom.Gauge
		switch {
		case strings.HasSuffix(d.Name, "_total"):
			want = kvprom.Counter
		case d.Name == "hessonite_request_duration_seconds":
			want = kvprom.Histogram
		}
		if d.Type != want {
			t.Errorf("%s is a %s, but the page says that it is a %s", d.Name, d.Type, want)
		}
	}
}
