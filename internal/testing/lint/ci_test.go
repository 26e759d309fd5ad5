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
	script, err := filepath.Abs(".ci/changed")
	must(t, err)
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
		t.Run(name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), "bash", "-ac",
				clone+" && "+c.change+` || exit 2; bash "$0" step`, script)
			cmd.Dir = t.TempDir()
			cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1",
				"GIT_AUTHOR_NAME=test", "GIT_COMMITTER_NAME=test", "EMAIL=test@example.com"}
			out, err := cmd.CombinedOutput()
			if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 1 {
				must(t, err)
			}
			if runs := err == nil; runs != c.runs {
				t.Errorf("the step runs: %v, want %v\n%s", runs, c.runs, out)
			}
		})
	}
}
