//go:build heavy && linux

package attach

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
)

var must = testkit.Must

// waitLimit only ends a test that hangs.
const waitLimit = 2 * time.Minute

type user struct {
	ID   int
	Name string
	Plan string
}

func usersWith(o kvtable.Options[user]) *kvtable.Table[user] {
	return kvtable.New("users", func(u user) kvtable.Key { return kvtable.K(u.ID) }, o)
}

// newUsers returns a declaration of its own, which counts as a build of its own.
func newUsers() *kvtable.Table[user] { return usersWith(kvtable.Options[user]{}) }

func put[T any](t *testing.T, h *kvhost.Host, table *kvtable.Table[T], v T) {
	t.Helper()
	must(t, h.Node().Transact(t.Context(), func(tx *kv.Tx) error { return table.Put(tx, v) }))
}

func get(t *testing.T, h *kvhost.Host, users *kvtable.Table[user], id int) user {
	t.Helper()
	u, err := users.Get(h.Node().Reader(t.Context(), kv.Linearizable()), kvtable.K(id))
	must(t, err)
	return u
}

// journal is a log that a test can read while it is written.
type journal struct {
	mu   sync.Mutex
	text strings.Builder
}

func (j *journal) Write(line []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(line)
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}

func (j *journal) has(words string) bool { return strings.Contains(j.String(), words) }

// machine has the directory of one service. All of its hosts share a log.
type machine struct {
	*testing.T
	options kvhost.Options
	log     *journal
}

func newMachine(t *testing.T) *machine {
	m := &machine{T: t, log: &journal{}}
	m.options = kvhost.Options{Dir: t.TempDir(), Log: slog.New(slog.NewTextHandler(m.log, nil))}
	m.options.Node.Patience = waitLimit
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(m.log)
		}
	})
	return m
}

type opener func(context.Context, kvhost.Options, ...kv.Part) (*kvhost.Host, error)

func (m *machine) try(open opener, parts ...kv.Part) (*kvhost.Host, error) {
	ctx, cancel := context.WithTimeout(m.Context(), waitLimit)
	defer cancel()
	h, err := open(ctx, m.options, parts...)
	if err == nil {
		m.Cleanup(func() { must(m.T, h.Close()) })
	}
	return h, err
}

func (m *machine) start(parts ...kv.Part) *kvhost.Host {
	m.Helper()
	h, err := m.try(kvhost.Start, parts...)
	must(m.T, err)
	return h
}

func (m *machine) attach(parts ...kv.Part) *kvhost.Host {
	m.Helper()
	h, err := m.try(kvhost.Attach, parts...)
	must(m.T, err)
	return h
}

// refuses checks that opening a host fails with an error that matches want, and has some words.
func (m *machine) refuses(open opener, want error, words string, parts ...kv.Part) {
	m.Helper()
	_, err := m.try(open, parts...)
	if !errors.Is(err, want) || !strings.Contains(err.Error(), words) {
		m.Fatalf("got %v, want %v with %q", err, want, words)
	}
}

func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	poll, limit := time.Tick(10*time.Millisecond), time.After(waitLimit)
	for !holds() {
		select {
		case <-poll:
		case <-limit:
			t.Fatalf("still waiting until %s", what)
		}
	}
}

// The rest of this file runs the test binary as another process.

const childVariable = "HESSONITE_TEST_ATTACH"

// role says what a child does in a directory.
type role struct {
	Dir string
	Do  string // "start" or "attach", with the table of users; or "dial"
}

func TestMain(m *testing.M) {
	if arg := os.Getenv(childVariable); arg != "" {
		if err := runChild(arg); err != nil {
			fmt.Println(strings.ReplaceAll(err.Error(), "\n", "; "))
		}
		return
	}
	testkit.ManyStores()
	os.Exit(m.Run())
}

// runChild prints one line. If that is "ready", it keeps its host open until its input ends.
func runChild(arg string) error {
	var r role
	if err := json.Unmarshal([]byte(arg), &r); err != nil {
		return err
	}
	if r.Do == "dial" {
		fmt.Println(whoAnswers(r.Dir))
		return nil
	}
	open := map[string]opener{"start": kvhost.Start, "attach": kvhost.Attach}[r.Do]
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
	defer cancel()
	h, err := open(ctx, kvhost.Options{Dir: r.Dir}, newUsers())
	if err != nil {
		return err
	}
	fmt.Println("ready")
	_, err = io.Copy(io.Discard, os.Stdin)
	return errors.Join(err, h.Close())
}

// child is a process of the test binary.
type child struct {
	cmd  *exec.Cmd
	in   io.Closer
	says string // its first line
}

func (m *machine) command(do string) *exec.Cmd {
	return testkit.SelfCommand(m, childVariable, role{m.options.Dir, do})
}

func (m *machine) run(cmd *exec.Cmd) *child {
	m.Helper()
	in, err := cmd.StdinPipe()
	must(m.T, err)
	out, err := cmd.StdoutPipe()
	must(m.T, err)
	must(m.T, cmd.Start())
	c := &child{cmd: cmd, in: in}
	m.Cleanup(c.kill)
	line, err := bufio.NewReader(out).ReadString('\n')
	must(m.T, err)
	c.says = strings.TrimSpace(line)
	return c
}

// runReady is run for a child that must get its host.
func (m *machine) runReady(cmd *exec.Cmd) *child {
	m.Helper()
	c := m.run(cmd)
	if c.says != "ready" {
		m.Fatalf("the child says: %s", c.says)
	}
	return c
}

// kill and stop ignore errors, because the child may have ended already.
func (c *child) kill() {
	_ = c.cmd.Process.Kill()
	_ = c.cmd.Wait()
}

func (c *child) stop() {
	_ = c.in.Close()
	_ = c.cmd.Wait()
}
