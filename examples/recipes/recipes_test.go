package recipes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Each recipe has less than 60 lines, with imports and comments, and the README links to it.
func TestRecipesAreShortAndListed(t *testing.T) {
	page, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob("*/recipe.go")
	if err != nil || len(files) == 0 {
		t.Fatal("no recipes:", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if lines := strings.Count(string(text), "\n"); lines >= 60 {
			t.Errorf("%s has %d lines", file, lines)
		}
		if !strings.Contains(string(page), "]("+file+")") {
			t.Errorf("README.md does not link to %s", file)
		}
	}
}
