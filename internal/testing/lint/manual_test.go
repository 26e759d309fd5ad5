package lint

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The manual stays short enough to be read. Pages that a program writes do not count.
func TestManualIsShort(t *testing.T) {
	const manualLines, changelogLines = 4500, 100
	generated := map[string]bool{
		"docs/internals/states.md":   true,
		"docs/performance/tables.md": true,
		"docs/run/metrics.md":        true,
	}
	total := 0
	for _, page := range manual(t) {
		if generated[filepath.ToSlash(page)] {
			continue
		}
		b, err := os.ReadFile(page)
		must(t, err)
		lines := strings.Count(string(b), "\n")
		total += lines
		if page == "CHANGELOG.md" && lines > changelogLines {
			t.Errorf("%s has %d lines, want at most %d", page, lines, changelogLines)
		}
	}
	if total > manualLines {
		t.Errorf("the manual has %d lines, want at most %d: pay for new text with text that goes",
			total, manualLines)
	}
}
