package recipes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Each recipe has less than 60 lines, with imports and comments, and the manual shows all of it.
func TestRecipesAreShortAndShown(t *testing.T) {
	page, err := os.ReadFile("../../docs/tasks/recipes.md")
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
		_, code, _ := strings.Cut(string(text), "\n)\n\n")
		if !strings.Contains(string(page), "```go\n"+code+"```") {
			t.Errorf("docs/tasks/recipes.md does not show %s as it is", file)
		}
	}
}
