//go:build heavy

package deployments

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	mainpackage "github.com/hessonite/kv/internal/program"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// This file tests that a verdict on migrations, expiry or schedules depends on the declaration, and
// not on the executable that has it. The same histories must give the same results under each way
// of building and naming the executables.

// outcome is a step with what its process must print. That need only contain the text of a refusal.
type outcome struct {
	step
	want string
}

const bonusDone = "bonus done"

var histories = map[string][]outcome{
	"migration": {
		{step{Write: 1}, "w"},
		{step{Declares: true, Await: bonusDone}, "w+"},
		{step{Write: 2}, "w+ w"}, // a tool, or a rollback
		{step{Requires: true}, "refused: a program that does not name it has written"},
		{step{Declares: true, Await: bonusDone}, "w+ w+"},
		{step{Write: 1}, "w+w w+"},
		{step{Declares: true, Await: "bonus waiting decision"}, "w+w w+"},
		{step{Declares: true, Accepts: true}, "w+w w+"},
		{step{Requires: true}, "w+w w+"},
		{step{}, "refused: this program does not name it"},
		{step{Allows: true, Write: 2}, "w+w w+w"},
		{step{Declares: true, Await: bonusDone}, "w+w w+w"},
	},
	"expiry": {
		{step{Write: 1}, "w"},
		{step{Days: 30}, "refused: set Options.ExpiresVersion to 1"},
		{step{Days: 30, ExpiresVersion: 1, Await: "Expires.1 done"}, "w:30"},
		{step{Days: 10, ExpiresVersion: 1, Write: 2}, "w:30 w:10"},
		{step{Days: 5, ExpiresVersion: 2, Await: "Expires.2 done"}, "w:5 w:5"},
		{step{Days: 30, ExpiresVersion: 1, Write: 3}, "w:5 w:5 w:30"}, // a rollback
		{step{Days: 5, ExpiresVersion: 2, Await: "Expires.2 done"}, "w:5 w:5 w:5"},
		{step{ExpiresVersion: 2, Write: 1}, "refused: can only read and delete"},
		{step{Write: 4}, "w:5 w:5 w:5 w"}, // a rollback to the first release
		{step{ExpiresVersion: 3, Await: "Expires.3 done"}, "w w w w"},
	},
	"schedule": {
		{step{Schedule: "bill"}, "ran [bill] held [] dead []"},
		{step{}, ""}, // a maintenance command
		{step{Schedule: "invoice"}, "ran [invoice] held [bill] dead []"},
		{step{Schedule: "bill", Dead: 1}, "ran [bill] held [invoice] dead [bill]"},
	},
}

// identity is all that tells executables with the same code apart.
type identity struct {
	mainPackage string
	file        string
	build       int // the last bytes of the file, which change its hash
}

const shopPackage, toolPackage = "example.com/shop", "example.com/tool"

func TestNamesAndHashesDoNotMatter(t *testing.T) {
	testkit.RealTime(t)
	random := rand.New(rand.NewPCG(testseed.For(t), 0))
	namings := map[string]func(step int) identity{
		"one executable": func(int) identity { return identity{shopPackage, "shop", 0} },
		// This is what `go build -o shop-1.1 main.go` makes.
		"built from files": func(i int) identity {
			return identity{mainpackage.Unnamed, fmt.Sprint("shop-1.", i), i}
		},
		"at random": func(int) identity {
			packages := []string{shopPackage, toolPackage, mainpackage.Unnamed}
			files := []string{"main", "shop", "shop-1.1"}
			return identity{packages[random.IntN(3)], files[random.IntN(3)], random.IntN(3)}
		},
	}
	bin := &executables{dir: t.TempDir(), paths: map[string]string{}}
	for naming, identify := range namings {
		for _, name := range []string{"migration", "expiry", "schedule"} {
			t.Run(naming+"/"+name, func(t *testing.T) {
				dir := t.TempDir()
				for i, o := range histories[name] {
					o.Dir = dir
					id := identify(i)
					o.check(t, id, bin.install(t, id))
				}
			})
		}
	}
}

// check runs a step in an executable.
func (o outcome) check(t *testing.T, id identity, path string) {
	arg, err := json.Marshal(o.step)
	must(t, err)
	var log bytes.Buffer
	cmd := exec.CommandContext(t.Context(), path)
	cmd.Env = append(os.Environ(), shopVariable+"="+string(arg))
	cmd.Stderr = &log
	out, err := cmd.Output()
	mainPackage, got, _ := strings.Cut(string(out), "\n")
	got = strings.TrimSpace(got)
	fits := got == o.want
	if text, isRefusal := strings.CutPrefix(o.want, "refused: "); isRefusal {
		fits = strings.Contains(got, " is refused: ") && strings.Contains(got, text)
	}
	if err != nil || !fits || mainPackage != id.mainPackage {
		t.Fatalf("%+v in %+v: got %q, %v; want %q\n%s", o.step, id, out, err, o.want, &log)
	}
}

// executables makes copies of the test binary, because linking each would take seconds.
type executables struct {
	dir   string
	paths map[string]string // where the copy for each main package lies at present
}

// install returns an executable with an identity. It renames the copy that it has returned before.
func (e *executables) install(t *testing.T, id identity) string {
	self, err := os.Executable()
	must(t, err)
	if e.paths[id.mainPackage] == "" {
		dir := filepath.Join(e.dir, fmt.Sprint(len(e.paths)))
		must(t, os.Mkdir(dir, 0o700))
		e.paths[id.mainPackage] = filepath.Join(dir, "copy")
		must(t, os.WriteFile(e.paths[id.mainPackage], withMainPackage(t, self, id.mainPackage), 0o700))
	}
	path := filepath.Join(filepath.Dir(e.paths[id.mainPackage]), id.file)
	must(t, os.Rename(e.paths[id.mainPackage], path))
	e.paths[id.mainPackage] = path
	original, err := os.Stat(self)
	must(t, err)
	must(t, os.Truncate(path, original.Size()+int64(id.build)))
	return path
}

// withMainPackage returns the bytes of the test binary with another path in its build information.
// A line of blanks, which the runtime ignores, makes up the length.
func withMainPackage(t *testing.T, self, mainPackage string) []byte {
	content, err := os.ReadFile(self)
	must(t, err)
	info, _ := debug.ReadBuildInfo()
	own := "path\t" + info.Path
	other := fmt.Sprintf("%-*s", len(own), "path\t"+mainPackage+"\n")
	return bytes.ReplaceAll(content, []byte(own), []byte(other))
}
