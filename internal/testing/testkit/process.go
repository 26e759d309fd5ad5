package testkit

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"testing"
	"time"
)

// SelfCommand returns a command that runs this test binary, with arg as JSON in the
// variable env.
func SelfCommand(t testing.TB, env string, arg any) *exec.Cmd {
	b, err := json.Marshal(arg)
	Must(t, err)
	exe, err := os.Executable()
	Must(t, err)
	cmd := exec.Command(exe)
	cmd.Env, cmd.Stderr = append(os.Environ(), env+"="+string(b)), os.Stderr
	return cmd
}

// KillWhen runs cmd, and kills it once enough returns true, or after a time. enough gets each whole
// line of the output, also those that arrive after the kill.
func KillWhen(t testing.TB, cmd *exec.Cmd, after time.Duration, enough func(line string) bool) {
	out, err := cmd.StdoutPipe()
	Must(t, err)
	Must(t, cmd.Start())
	defer time.AfterFunc(after, func() { _ = cmd.Process.Kill() }).Stop()
	read := bufio.NewReader(out)
	for line, err := read.ReadString('\n'); err == nil; line, err = read.ReadString('\n') {
		if enough(line) {
			_ = cmd.Process.Kill()
		}
	}
	_ = cmd.Wait() // killed
}
