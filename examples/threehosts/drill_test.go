//go:build openssl

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv/kvhttp"
)

// drill is a cluster of real processes, and an operator who types what a runbook says.
type drill struct {
	*testing.T
	ctx       context.Context
	bin, dir  string
	addresses []string // those of the page, each followed by the one that stands for it here

	todo      []string          // what is left of the commands under the current heading
	variables []string          // the commands that have set some
	services  map[string]string // the command that starts each host
	running   map[string]*host
	keys      []string // that were acknowledged
	issue     string   // the command that has made the certificates
}

// procedure follows the text under a heading.
type procedure struct {
	heading string
	follow  func(*drill)
}

// installPrograms returns a directory with kvctl and the services.
func installPrograms(t *testing.T) string {
	bin := t.TempDir()
	args := []string{"build", "-C", "../..", "-buildvcs=false", "-o", bin}
	info, _ := debug.ReadBuildInfo()
	if slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		args = append(args, "-race") // those packages are compiled already
	}
	args = append(args, "github.com/hessonite/kv/cmd/kvctl")
	if out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	self, err := os.Executable()
	must(t, err)
	for name := range programs {
		must(t, os.Symlink(self, filepath.Join(bin, name)))
	}
	return bin
}

func newDrill(t *testing.T, bin string) *drill {
	ctx, cancel := context.WithTimeout(t.Context(), 6*time.Minute)
	t.Cleanup(cancel)
	return &drill{
		T: t, ctx: ctx, bin: bin, dir: t.TempDir(),
		addresses: []string{"10.0.0.", "127.0.1.",
			":7001", reservePort(t), ":8001", reservePort(t)},
		services: map[string]string{}, running: map[string]*host{},
	}
}

// reservePort holds a port at 127.0.0.1 until the test ends. The hosts use it at other loopback
// addresses, so nobody takes it while one of them is down.
func reservePort(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	return fmt.Sprint(":", l.Addr().(*net.TCPAddr).Port)
}

// follow runs a procedure. It must use all commands under its heading, and lose no data.
func (d *drill) follow(b runbook, p procedure) {
	began := time.Now()
	d.Logf("## %s", p.heading)
	d.todo = b.commands[p.heading]
	p.follow(d)
	if len(d.todo) > 0 {
		d.Fatalf("%s: under %q, no test runs %q", b.path, p.heading, d.todo)
	}
	d.checkData()
	d.write()
	d.Logf("that took %v", time.Since(began).Round(time.Second))
}

// next takes the next command from the page. It must begin with these words.
func (d *drill) next(words string) string {
	d.Helper()
	if len(d.todo) == 0 || !begins(d.todo[0], words) {
		d.Fatalf("the test expects %q, and the page goes on with %q", words, d.todo)
	}
	command := d.todo[0]
	d.todo = d.todo[1:]
	return command
}

// set takes a command that sets a variable. It holds for all later commands.
func (d *drill) set(words string) {
	d.Helper()
	d.variables = append(d.variables, d.next(words))
}

// run runs the next command, which must succeed, and returns what it prints.
func (d *drill) run(words string) string {
	d.Helper()
	return d.do(d.next(words))
}

// on returns a command as it runs on a host: with that host's own /var/lib/store.
func (d *drill) on(id, command string) string {
	return strings.ReplaceAll(command, "/var/lib/store", filepath.Join(d.dir, id))
}

// as returns a command for one host in place of another.
func as(command, written, id string) string {
	return strings.NewReplacer(
		"-id "+written, "-id "+id, "10.0.0."+written[1:], "10.0.0."+id[1:]).Replace(command)
}

var addressOrPath = regexp.MustCompile(`http://[^,\s]+|[\w.]+:\d+|\s/\S*`)

// shell returns a process for a command. It may name only addresses and files of this drill.
func (d *drill) shell(command string) *exec.Cmd {
	d.Helper()
	script := strings.Join(append(slices.Clone(d.variables), command), "\n")
	script = strings.NewReplacer(d.addresses...).Replace(script)
	for _, s := range addressOrPath.FindAllString(script, -1) {
		s = strings.TrimPrefix(strings.TrimSpace(s), "http://")
		if !strings.HasPrefix(s, "127.0.1.") && !strings.HasPrefix(s, d.dir) && s != "rsa:3072" {
			d.Fatalf("%s is not the test's own, in: %s", s, script)
		}
	}
	cmd := exec.CommandContext(d.ctx, "sh", "-euc", script)
	cmd.Dir, cmd.WaitDelay = d.dir, time.Second
	cmd.Env = []string{"PATH=" + d.bin + ":" + os.Getenv("PATH"), "GORACE=atexit_sleep_ms=0"}
	return cmd
}

// try runs a command, and answers its questions with yes. It returns the output in one line.
func (d *drill) try(command string) (output string, status int) {
	d.Helper()
	if begins(command, "kvctl") {
		command = "exec " + command // so that it ends with the test
	}
	cmd := d.shell(command)
	cmd.Stdin = strings.NewReader(strings.Repeat("yes\n", 10))
	out, err := cmd.CombinedOutput()
	if d.ctx.Err() != nil || err != nil && !errors.As(err, new(*exec.ExitError)) {
		d.Fatalf("%s: %v, %v\n%s", command, err, d.ctx.Err(), out)
	}
	if !strings.HasSuffix(command, "-json") {
		d.Logf("$ %s\n%s", strings.TrimPrefix(command, "exec "), out)
	}
	return strings.Join(strings.Fields(string(out)), " "), cmd.ProcessState.ExitCode()
}

// do runs a command that must succeed. An election on a busy machine can leave the outcome of an
// order unknown. The orders of the pages do no harm twice, so they are repeated then.
func (d *drill) do(command string) string {
	d.Helper()
	const unknown = 3
	out, status := d.try(command)
	for tries := 1; status == unknown && tries < 3; tries++ {
		out, status = d.try(command)
	}
	if status != 0 {
		d.Fatalf("%s: exit status %d", command, status)
	}
	return out
}

// until repeats a command until it ends with a status, and prints some text.
func (d *drill) until(command string, status int, text string) {
	d.Helper()
	d.await(fmt.Sprintf("%s says %q with status %d", command, text, status), func() bool {
		out, got := d.try(command)
		return got == status && strings.Contains(out, text)
	})
}

func (d *drill) await(what string, holds func() bool) {
	d.Helper()
	for giveUp := time.After(2 * time.Minute); !holds(); {
		select {
		case <-time.After(500 * time.Millisecond):
		case <-giveUp:
			d.Fatalf("gave up waiting until %s", what)
		}
	}
}

func (d *drill) says(output, text string) {
	d.Helper()
	if !strings.Contains(output, text) {
		d.Fatalf("%q is missing in: %s", text, output)
	}
}

// start starts hosts, and does not wait for them: the page has to.
func (d *drill) start(ids ...string) {
	d.Helper()
	for _, id := range ids {
		h := &host{id: id, http: d.address("10.0.0." + id[1:] + ":8001")}
		h.launch(d.T, d.shell("exec "+d.on(id, d.services[id])))
		d.running[id] = h
	}
}

func (d *drill) address(written string) string {
	return strings.NewReplacer(d.addresses...).Replace(written)
}

func (d *drill) stop(ids ...string) { d.end(syscall.SIGTERM, ids) }
func (d *drill) kill(ids ...string) { d.end(os.Kill, ids) }

func (d *drill) end(s os.Signal, ids []string) {
	for _, id := range ids {
		must(d.T, d.running[id].cmd.Process.Signal(s))
	}
	for _, id := range ids {
		<-d.running[id].exited // the end of d.ctx kills it
		delete(d.running, id)
	}
}

// lose removes a part of a stopped host's directory, or with "" all of it.
func (d *drill) lose(id, part string) {
	must(d.T, os.RemoveAll(filepath.Join(d.dir, id, "kv", part)))
}

// report returns the report of a moment at which the cluster meets a goal.
func (d *drill) report(goal string) (r kvhttp.ClusterReport) {
	d.Helper()
	out := d.do("kvctl status -wait " + goal + " 2>report.log -json")
	must(d.T, json.Unmarshal([]byte(out), &r))
	return r
}

// roles returns the members of the group, the primary first.
func (d *drill) roles() []string { return d.report("serving").Groups[0].Members }

// checkHosts fails unless exactly these hosts hold the data and vote. It retries, because on a
// busy machine a replica may fall out of sync at any time.
func (d *drill) checkHosts(members, voters string) {
	d.Helper()
	d.await(members+" are in sync, and "+voters+" vote", func() bool {
		r := d.report("serving")
		var holding, voting []string
		for _, n := range r.Nodes {
			if n.InSync {
				holding = append(holding, n.Host)
			}
		}
		for _, v := range r.Quorum.Voters {
			voting = append(voting, v.ID)
		}
		slices.Sort(holding)
		return strings.Join(holding, " ") == members && strings.Join(voting, " ") == voters
	})
}

// write stores one more key.
func (d *drill) write() {
	key := fmt.Sprint("/kv/key", len(d.keys))
	for _, h := range d.running {
		d.listens(h.id)
		h.ask(d.ctx, d.T, "PUT", key, key)
		d.keys = append(d.keys, key)
		return
	}
}

// checkData reads all keys at every host that runs.
func (d *drill) checkData() {
	d.Helper()
	for _, h := range d.running {
		d.listens(h.id)
		for _, key := range d.keys {
			if got := h.ask(d.ctx, d.T, "GET", key, ""); got != key {
				d.Fatalf("%s has %q under %s", h.id, got, key)
			}
		}
	}
}

// listens returns when these hosts take requests.
func (d *drill) listens(ids ...string) {
	d.Helper()
	for _, id := range ids {
		d.await(id+" listens", func() bool {
			c, err := net.Dial("tcp", d.running[id].http)
			return err == nil && c.Close() == nil
		})
	}
}
