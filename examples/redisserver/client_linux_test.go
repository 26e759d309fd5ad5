package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// serving is a server that serves its clients until the test ends.
func serving(t *testing.T) (*server, string) {
	t.Helper()
	s := opened(t)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.serve(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return s, s.clients.Addr().String()
}

// testCommand adds a command, until the test ends.
func testCommand(t *testing.T, name string, run func(c *client)) {
	t.Helper()
	commands[name] = &command{name: name, arity: 1, run: func(c *client, _ [][]byte) { run(c) }}
	t.Cleanup(func() { delete(commands, name) })
}

// orEnd waits in a command until the test lets it go on, or the server ends.
func orEnd(c *client, end chan struct{}) {
	select {
	case <-end:
	case <-c.s.ctx.Done():
	}
}

// A client that waits, in a command of which nobody knew that it would, holds nobody up; and what
// it sends meanwhile has its turn afterwards.
func TestWaitingClientHoldsNobodyUp(t *testing.T) {
	begun, end := make(chan struct{}, 1), make(chan struct{}, 1)
	testCommand(t, "test.wait", func(c *client) {
		begun <- struct{}{}
		orEnd(c, end)
		c.OK()
	})
	_, addr := serving(t)
	a, b := talkTo(t, addr), talkTo(t, addr)
	if _, err := a.Write(encode("test.wait")); err != nil {
		t.Fatal(err)
	}
	<-begun
	if _, err := a.Write(encode("echo", "later")); err != nil {
		t.Fatal(err)
	}
	for range 100 {
		if got := b.do(t, "ping"); got != "+PONG\r\n" {
			t.Fatalf("%q", got)
		}
	}
	end <- struct{}{}
	for _, want := range []string{okReply, "$5\r\nlater\r\n"} {
		if got, err := a.reply(); got != want || err != nil {
			t.Fatalf("%q, %v", got, err)
		}
	}
}

// A server that ends leaves no goroutine and no descriptor behind, whatever its clients are at.
func TestServerLeavesNothingBehind(t *testing.T) {
	begun := make(chan struct{}, 1)
	testCommand(t, "test.wait", func(c *client) {
		begun <- struct{}{}
		<-c.ctx.Done()
	})
	count := func() (goroutines, files int) {
		list, err := os.ReadDir("/proc/self/fd")
		if err != nil {
			t.Fatal(err)
		}
		return runtime.NumGoroutine(), len(list)
	}
	goroutines, files := count()
	var clients []*talker // they stay when the server ends
	t.Run("", func(inner *testing.T) {
		s, addr := serving(inner)
		expect(inner, addr, okReply, "set", "a", strings.Repeat("v", 1<<20))
		for _, sends := range [][]byte{
			nil, encode("ping"), encode("set", "b", "x")[:20], encode("test.wait"), encode("wait", "1", "0"), bytes.Repeat(encode("get", "a"), 100),
		} {
			c := talkTo(t, addr)
			if _, err := c.Write(sends); err != nil {
				inner.Fatal(err)
			}
			clients = append(clients, c)
		}
		<-begun
		for s.stats.connections.Load() != 7 || s.stats.commands.Load() < 3 {
			runtime.Gosched()
		}
	})
	for _, c := range clients {
		c.Close()
	}
	for deadline := time.Now().Add(10 * time.Second); ; runtime.Gosched() {
		g, f := count()
		if g <= goroutines && f <= files {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d goroutines, %d descriptors; before: %d, %d", g, f, goroutines, files)
		}
	}
}

// A client gets all of its answer also when there is no descriptor left.
func TestNoDescriptorLeft(t *testing.T) {
	t.Parallel()
	p := spawn(t)
	value := strings.Repeat("v", 8<<20)
	c, other := talkTo(t, p.addr), talkTo(t, p.addr)
	if got := other.do(t, "set", "a", value); got != okReply {
		t.Fatal(got)
	}
	c.do(t, "ping")                     // the server has accepted it
	none := unix.Rlimit{Cur: 2, Max: 2} // those that it has it keeps
	if err := unix.Prlimit(p.cmd.Process.Pid, unix.RLIMIT_NOFILE, &none, nil); err != nil {
		t.Fatal(err)
	}
	const times = 4
	if _, err := c.Write(bytes.Repeat(encode("get", "a"), times)); err != nil {
		t.Fatal(err)
	}
	for range 1000 { // meanwhile the server fills the send buffer
		if got := other.do(t, "ping"); got != "+PONG\r\n" {
			t.Fatalf("%q", got)
		}
	}
	for range times {
		if got, err := c.reply(); len(got) != len(value)+len("$8388608\r\n\r\n") || err != nil {
			t.Fatalf("%d bytes, %v", len(got), err)
		}
	}
}

// Many clients of all kinds at once: each has its own answers, in order.
func TestManyClientsAtOnce(t *testing.T) {
	t.Parallel()
	s := start(t)
	var all sync.WaitGroup
	for i := range 30 {
		c := talkTo(t, s.addr)
		all.Go(func() {
			for round := range testkit.BySize(10, 12, 30) {
				key, value := fmt.Sprint("k", i), strings.Repeat(fmt.Sprint(round), 1+(i*round*97)%30000)
				var b []byte
				for range 1 + round%5 {
					b = append(append(b, encode("set", key, value)...), encode("get", key)...)
				}
				all.Go(func() { // in pieces; nobody waits for who does not read
					for len(b) > 0 {
						n := min(len(b), 1+(i*7919)%40000)
						if _, err := c.Write(b[:n]); err != nil {
							t.Error(err)
							return
						}
						b = b[n:]
					}
				})
				for range 1 + round%5 {
					for _, want := range []string{okReply, fmt.Sprintf("$%d\r\n%s\r\n", len(value), value)} {
						if got, err := c.reply(); err != nil || got != want {
							t.Errorf("client %d, round %d: %.60q, %v; want %.60q", i, round, got, err, want)
							return
						}
					}
				}
			}
		})
	}
	all.Wait()
	s.stop()
}
