//go:build heavy

package kvctl

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestWrongCommandLines(t *testing.T) {
	d := newDesk(t)
	for line, says := range map[string]string{
		"join n1": "needs NODE GROUP", "reset n1 n2": `not expect "n2"`, "reset ": "is empty",
		"reset n1 -- -yes": `not expect "-yes"`, "reset n1 -force": "not defined",
		"handover n1 -to": "needs an argument", "failover n1 -assert-dead": "needs -force",
		"failover -all": "needs -force", "failover n1 -all -force": "either", "failover": "either",
		"release n1 9-1": "write slots as", "split 0-8191": "either", "spread yes": "on or off",
		"copies many": "no number", "voters drop": "not expect", "help me": "unknown command",
		"pause": "no address", "plan -timeout -1s": "negative", "completion csh": "no completion",
	} {
		d.kvctl(line, 2, says)
	}
}

func TestEveryCommandIsExplained(t *testing.T) {
	d := newDesk(t)
	all := d.kvctl("--help", 0, "[FLAGS] Everyday commands: status")
	list := all
	for _, cmd := range commands() {
		if !strings.Contains(list, "\n  "+cmd.Name+" ") {
			t.Errorf("the help does not list %s", cmd.Name)
		}
		all += d.kvctl(cmd.Name+" -h", 0, "Usage: kvctl "+cmd.Name, "Examples:")
	}
	for line := range strings.SplitSeq(all, "\n") {
		if utf8.RuneCountInString(line) > console.Columns {
			t.Errorf("too long: %s", line)
		}
		if example, ok := strings.CutPrefix(line, "  kvctl "); ok {
			example, _, _ = strings.Cut(example, "|")
			cmd, err := findCommand(strings.Fields(example))
			d.must(err)
			set, _ := cmd.Flags(&console.Console{})
			flags, _ := splitFlags(strings.Fields(example), set)
			d.must(set.Parse(flags))
		}
	}
}

func TestHelpBeginsWithTheEverydayCommands(t *testing.T) {
	parts := strings.Split(newDesk(t).kvctl("help", 0), "\n\n")
	connection := slices.IndexFunc(parts,
		func(part string) bool { return strings.HasPrefix(part, "Connection:") })
	rows := regexp.MustCompile(`\n  \S`).FindAllString(parts[1], -1)
	if len(rows) != 12 || !strings.Contains(parts[1], "\n  rewind ") {
		t.Errorf("the help begins with\n%s", parts[1])
	}
	if last := parts[connection-1]; !strings.Contains(last, "\n  join ") {
		t.Errorf("the commands end with\n%s", last)
	}
}

func completionCases() map[string]string {
	return map[string]string{
		"fail": "failover", "vot": "voters", "voters ": "add remove", "help voters a": "add",
		"-addr n1:8 spread ": "off on", "spread on ": "", "failover n1 --": "",
		"failover n1 -f": "-force", "level ": "max", "handover n1 -to ": "",
		"status -wait h": "healthy",
	}
}

// TestCompletionProcess is kvctl for the shells, which start it with arguments after "--".
func TestCompletionProcess(t *testing.T) {
	if len(os.Args) > 3 && os.Args[2] == "--" {
		os.Exit(run(t.Context(), os.Args[3:], os.Stdin, os.Stdout, os.Stderr))
	}
	newDesk(t).kvctl(completeWord+" plan -ca x", 0, completeFiles)
}

// completesIn checks a shell's script. It must print the candidates for the line in $LINE.
func completesIn(t *testing.T, shell ...string) {
	d, dir := newDesk(t), t.TempDir()
	self, err := os.Executable()
	d.must(err)
	const kvctl = "#!/bin/sh\nexec \"$SELF\" -test.run=TestCompletionProcess -- \"$@\"\n"
	d.must(os.WriteFile(filepath.Join(dir, "kvctl"), []byte(kvctl), 0o700))
	for line, want := range completionCases() {
		cmd := exec.CommandContext(t.Context(), shell[0], shell[1:]...)
		cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "HOME=" + dir, "SELF=" + self,
			"LINE=kvctl " + line, "GORACE=atexit_sleep_ms=0"}
		out, err := cmd.Output()
		if got := strings.Join(strings.Fields(string(out)), " "); err != nil || got != want {
			t.Errorf("%q: %q, %v; want %q", line, got, err, want)
		}
	}
}

func TestCompletionInBash(t *testing.T) {
	testkit.RealTime(t)
	completesIn(t, "bash", "-c", `eval "$(kvctl completion bash)"
		COMP_LINE=$LINE COMP_POINT=${#LINE}; _kvctl kvctl; echo "${COMPREPLY[@]}"`)
}
