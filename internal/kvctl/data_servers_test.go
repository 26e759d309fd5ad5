//go:build heavy && (redis || etcd)

package kvctl

import (
	"bufio"
	"io"
	"os/exec"
	"strings"
	"sync"
	"time"
)

// start runs a server until the test ends. It returns when the server has logged these words.
func (d *desk) start(ready string, program ...string) {
	r, w := io.Pipe()
	cmd := exec.CommandContext(d.Context(), program[0], program[1:]...)
	cmd.Stdout, cmd.Stderr = w, w
	d.must(cmd.Start())
	var running sync.WaitGroup
	d.Cleanup(running.Wait)
	running.Go(func() { _, _ = cmd.Wait(), w.Close() })
	defer time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() }).Stop()
	var log []string
	for lines := bufio.NewScanner(r); lines.Scan(); log = append(log, lines.Text()) {
		if strings.Contains(lines.Text(), ready) {
			running.Go(func() { _, _ = io.Copy(io.Discard, r) })
			return
		}
	}
	d.Fatalf("%s has not started:\n%s", program[0], strings.Join(log, "\n"))
}

// tool runs a client, and returns its output.
func (d *desk) tool(input string, program ...string) string {
	d.Helper()
	var errs strings.Builder
	cmd := exec.CommandContext(d.Context(), program[0], program[1:]...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &errs
	out, err := cmd.Output()
	if err != nil {
		d.Fatalf("%s: %v\n%s%s", program[0], err, out, &errs)
	}
	return string(out)
}
