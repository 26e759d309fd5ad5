package testproc

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"testing"
	"time"
)

// Self returns a command that runs this test binary, with arg as JSON in the variable env.
func Self(t testing.TB, env string, arg any) *exec.Cmd {
	b, err := json.Marshal(arg)
	must(t, err)
	exe, err := os.Executable()
	must(t, err)
	cmd := exec.Command(exe)
	cmd.Env, cmd.Stderr = append(os.Environ(), env+"="+string(b)), os.Stderr
	return cmd
}

// KillWhen runs cmd, and kills it once enough returns true, or after a time. enough gets each whole
// line of the output, also those that arrive after the kill.
func KillWhen(t testing.TB, cmd *exec.Cmd, after time.Duration, enough func(line string) bool) {
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	defer time.AfterFunc(after, func() { _ = cmd.Process.Kill() }).Stop()
	read := bufio.NewReader(out)
	for line, err := read.ReadString('\n'); err == nil; line, err = read.ReadString('\n') {
		if enough(line) {
			_ = cmd.Process.Kill()
		}
	}
	_ = cmd.Wait() // killed
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
