package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/hessonite/kv"
)

// A reader who pastes the guide's Go blocks one after the other gets exactly these two files.
func TestGuideShowsTheWholeProgram(t *testing.T) {
	read := func(path string) string {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	var blocks []string
	goBlock := regexp.MustCompile("(?s)```go\n(.*?)```")
	for _, m := range goBlock.FindAllStringSubmatch(read("../../docs/guide.md"), -1) {
		blocks = append(blocks, m[1])
	}
	_, program, _ := strings.Cut(read("main.go"), "\npackage main\n")
	if strings.Join(blocks, "\n") != "package main\n"+program+"\n"+read("main_test.go") {
		t.Error("the Go blocks of docs/guide.md are not main.go followed by main_test.go")
	}
}

func TestRoutesAnswerAsTheGuideSays(t *testing.T) {
	n, err := kv.Open(t.Context(), kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if err := users.Prepare(t.Context(), n); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		method, path string
		code         int
		body         string
	}{
		{"POST", "/users/ann@example.com", http.StatusOK, `"Email":"ann@example.com"`},
		{"POST", "/users/ann@example.com", http.StatusConflict, "the record exists"},
		{"POST", "/users/%ff@example.com", http.StatusBadRequest, ""},
		{"GET", "/newest/example.com", http.StatusOK, `"Email":"ann@example.com"`},
		{"GET", "/newest/example.org", http.StatusOK, "[]"},
	} {
		w := httptest.NewRecorder()
		routes(n).ServeHTTP(w, httptest.NewRequest(c.method, c.path, nil))
		if w.Code != c.code || !strings.Contains(w.Body.String(), c.body) {
			t.Errorf("%s %s: %d %s, want %d %s", c.method, c.path, w.Code, w.Body, c.code, c.body)
		}
	}
}
