//go:build unix

package lint

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// A wrong "has not changed" of .ci/changed would leave a step out, and nobody would notice.
func TestOptionalStepsRunUnlessUnchanged(t *testing.T) {
	t.Chdir(moduleRoot)
	const clone = `git init -q origin && cd origin && mkdir step && echo 1 >step/a && echo 1 >other &&
		git add . && git commit -qm first && git clone -q . ../clone && cd ../clone`
	const otherChanged = "echo 2 >other && git commit -qam other"
	for name, c := range map[string]struct {
		change string
		runs   bool
	}{
		"another file has changed":    {otherChanged, false},
		"the same, since CI_BASE":     {otherChanged + " && git checkout -q -d && CI_BASE=@~", false},
		"its file is committed":       {"echo 2 >step/a && git commit -qam a && " + otherChanged, true},
		"its file is edited":          {otherChanged + " && echo 2 >step/a", true},
		"its file is new":             {otherChanged + " && echo 2 >step/b", true},
		"its file has moved away":     {"git mv step/a moved && git commit -qm moved", true},
		"a fresh clone":               {"true", true},
		"there is no upstream branch": {otherChanged + " && git checkout -q -d", true},
		"CI_BASE is not known":        {otherChanged + " && CI_BASE=0000000", true},
	} {
		t.Run(name, func(t *testing.T) { expectChanged(t, clone+" && "+c.change, "step", c.runs) })
	}
}

// The other modules are checked only if they or the API have changed.
func TestChangesOfTheAPI(t *testing.T) {
	t.Chdir(moduleRoot)
	const clone = `git init -q origin && cd origin && mkdir -p p p/internal side &&
		echo 'module example.com/m' >go.mod && echo 'module example.com/side' >side/go.mod &&
		printf 'package p\n\n// F is old.\nfunc F(int) { println(1) }\n' |
		tee p/p.go p/internal/p.go >side/p.go &&
		git add . && git commit -qm first && git clone -q . ../clone && cd ../clone`
	for name, c := range map[string]struct {
		change  string
		changed bool
	}{
		"a body":            {"sed -i.bak s/1/2/ p/p.go", false},
		"an internal name":  {"sed -i.bak s/F/G/ p/internal/p.go", false},
		"another module":    {"sed -i.bak s/F/G/ side/p.go", false},
		"a parameter":       {"sed -i.bak 's/(int)/(uint)/' p/p.go", true},
		"a comment":         {"sed -i.bak s/old/new/ p/p.go", true},
		"a new package":     {"mkdir q && cp p/p.go q", true},
		"a deleted package": {"rm -r p", true},
		"a fresh clone":     {"true", true},
	} {
		t.Run(name, func(t *testing.T) {
			expectChanged(t, clone+" && "+c.change, "-api", c.changed)
		})
	}
}

// expectChanged runs the commands of setup in an empty folder, and then .ci/changed.
func expectChanged(t *testing.T, setup, argument string, want bool) {
	script, err := filepath.Abs(".ci/changed")
	must(t, err)
	cmd := exec.CommandContext(t.Context(), "bash", "-ac",
		setup+` || exit 2; bash "$0" "$1"`, script, argument)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GOCACHE=" + t.TempDir(),
		"GOPATH=" + t.TempDir(), "GIT_CONFIG_NOSYSTEM=1",
		"GIT_AUTHOR_NAME=test", "GIT_COMMITTER_NAME=test", "EMAIL=test@example.com"}
	out, err := cmd.CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 1 {
		must(t, err)
	}
	if got := err == nil; got != want {
		t.Errorf("changed: %v, want %v\n%s", got, want, out)
	}
}
