//go:build heavy

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// In this package, TestA fails in the runs that FAIL_IN lists, and in the way that HOW names.
const sample = `package p

import ("os"; "strconv"; "strings"; "testing")

func TestA(t *testing.T) {
	runs, _ := os.ReadFile(os.Getenv("RUNS"))
	os.WriteFile(os.Getenv("RUNS"), append(runs, 'x'), 0o600)
	if !strings.Contains(os.Getenv("FAIL_IN"), "<"+strconv.Itoa(len(runs)+1)+">") {
		return
	}
	switch how := os.Getenv("HOW"); how {
	case "panic":
		panic(how)
	case "exit":
		os.Exit(1)
	default:
		t.Run("sub", func(t *testing.T) { t.Error(how) })
	}
}

func Example() {
	os.Stdout.WriteString("a")
	// Output:
	// a
}
`

// enterRepository commits the sample in a new repository, and then runs the commands of edit. It
// returns a function that reads a report, or the file that counts the runs of TestA.
func enterRepository(t *testing.T, edit string) (read func(name string) string) {
	reports := t.TempDir()
	t.Chdir(t.TempDir())
	t.Setenv("GOFLAGS", "-trimpath")
	t.Setenv("CI_REPORTS", reports)
	t.Setenv("RUNS", filepath.Join(reports, "runs"))
	_, err := output("bash", "-ec", `git init -q; echo 'module p' >go.mod; echo "$0" >p_test.go
		git add .; git -c user.name=test -c user.email=test@example.com commit -qm first
		replace() { local s=$(<p_test.go); echo "${s/"$1"/$2}" >p_test.go; }
		`+edit, sample)
	if err != nil {
		t.Fatal(err)
	}
	return func(name string) string {
		text, _ := os.ReadFile(filepath.Join(reports, name)) // a missing file reports nothing
		return string(text)
	}
}

func TestChangedTests(t *testing.T) {
	testkit.RealTime(t)
	for edit, want := range map[string]string{
		"":                                   "",
		"replace return 'return // comment'": "",
		"replace 0o600 0o644":                "TestA",
		"replace '// a' '// b'":              "Example",
		"git mv p_test.go q_test.go":         "Example TestA",
		"touch 'new file'":                   "",
	} {
		t.Run("", func(t *testing.T) {
			enterRepository(t, edit)
			tests, err := changedTests("HEAD")
			var names []string
			for _, f := range tests {
				names = append(names, f.name)
			}
			if slices.Sort(names); err != nil || strings.Join(names, " ") != want {
				t.Errorf("after %q: %q, %v; want %q", edit, names, err, want)
			}
		})
	}
}

// The tag heavy brings a second package, which has a TestA too, and adds a TestB to the first.
func TestEachTestRunsOnce(t *testing.T) {
	testkit.RealTime(t)
	for body, passes := range map[string]bool{"": true, "t.SkipNow()": false} {
		t.Run("", func(t *testing.T) {
			read := enterRepository(t, `mkdir q
				heavy() { printf '//go:build heavy\n\npackage %s; import "testing"; %s' "$@"; }
				heavy q 'func TestA(t *testing.T) {`+body+`}' >q/q_test.go
				heavy p 'func TestB(t *testing.T) {}' >b_test.go`)
			var out strings.Builder
			if err := run([]string{"test", "./..."}, &out); err != nil {
				t.Fatalf("%v\n%s", err, &out)
			}
			err := run([]string{"heavy"}, &out)
			results := read("results")
			ran := strings.Count(results, "p/q\tTestA") == 1
			ranB := strings.Count(results, "p\tTestB") == 1
			if (err == nil) != passes || ran != passes || !ranB || read("runs") != "x" {
				t.Errorf("got %v, and these results:\n%s", err, results)
			}
		})
	}
}

func TestOneFailureFailsTheCommand(t *testing.T) {
	testkit.RealTime(t)
	const edited = "replace 0o600 0o644"
	for name, c := range map[string]struct {
		command, edit, failIn, how string
		runs                       int
		passes                     bool
	}{
		"passes":          {"test .", "", "", "", 1, true},
		"fails once":      {"test .", "", "<1>", "too late", 1, false},
		"panics":          {"test .", "", "<1>", "panic", 1, false},
		"exits":           {"test .", "", "<1>", "exit", 1, false},
		"does not build":  {"test .", "echo 'package p; var _ = x' >p.go", "", "", 0, false},
		"is not there":    {"test -run=TestB .", "", "", "", 0, false},
		"is repeated":     {"repeat HEAD", edited, "<20>", "too late", 20, false},
		"is not repeated": {"repeat HEAD", "echo 'func f() {}' >>p_test.go", "", "", 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			read := enterRepository(t, c.edit)
			t.Setenv("FAIL_IN", c.failIn)
			t.Setenv("HOW", c.how)
			var out strings.Builder
			err := run(strings.Fields(c.command), &out)
			if runs := len(read("runs")); (err == nil) != c.passes || runs != c.runs {
				t.Errorf("got %v after %d runs, want %+v\n%s", err, runs, c, &out)
			}
		})
	}
}
