package main

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// inGroup returns a server on the primary of a group, and a replica.
func inGroup(t *testing.T) (*server, *kv.Node) {
	g := kvtest.NewGroup(t, 2,
		kvtest.WithNetwork(transport.NewNetwork(transport.WithLatency(time.Millisecond))))
	s := &server{cfg: config{id: kvtest.ID(0), bootstrap: true}, node: g.Node(0), ctx: t.Context()}
	s.turns.open()
	return s, g.Node(1)
}

func onAPrimary(t *testing.T, test func(t *testing.T, s *server)) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := inGroup(t)
		test(t, s)
	})
}

// recorder is a connection that keeps the answers.
type recorder struct {
	endless
	answers bytes.Buffer
}

func (r *recorder) Write(b []byte) (int, error) { return r.answers.Write(b) }

// ask runs a command without a socket, so that time can be virtual. Its keys may be of any slots.
func ask(s *server, words ...string) string {
	var conn recorder
	c := s.newClient(&conn)
	defer c.disarm()
	var args [][]byte
	for _, w := range words {
		args = append(args, []byte(w))
	}
	if cmd := c.find(args[0]); len(args) >= cmd.min() && len(cmd.keys(args)) > 1 {
		cmd.run(c, args)
	} else {
		c.run(args)
	}
	_ = c.Flush() // a buffer does not fail
	return conn.answers.String()
}

func wantReply(t *testing.T, s *server, want string, words ...string) {
	t.Helper()
	if got := ask(s, words...); got != want {
		t.Errorf("%.20q: %.80q, want %.80q", words[:min(len(words), 8)], got, want)
	}
}

func bulkOf(value string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(value), value) }

// The commands for data answer as Redis does.
func TestRepliesInACluster(t *testing.T) {
	steps := readScript(t, "standalone.txt")
	onAPrimary(t, func(t *testing.T, s *server) {
		for _, step := range steps {
			name := strings.ToLower(step.words[0])
			if !slices.ContainsFunc(slices.Concat(stringCommands, keyCommands),
				func(c command) bool { return c.name == name }) {
				continue
			}
			wantReply(t, s, step.reply, step.words...)
		}
		wantReply(t, s, okReply, "mset", "{n}1", "", "{n}2", "")
		slot := fmt.Sprint(cluster.KeySlot([]byte("n")))
		wantReply(t, s, ":2\r\n", "cluster", "countkeysinslot", slot)
		wantReply(t, s, "*2\r\n$0\r\n\r\n$-1\r\n", "mget", "{n}1", "{n}3")
	})
}

// INCRBY and Add take the same values for integers and leave the same bytes.
func TestCountersAgreeWithTheLibrary(t *testing.T) {
	onAPrimary(t, func(t *testing.T, s *server) {
		ctx, key, library := t.Context(), []byte("n"), kvtest.NewGroup(t, 1).Node(0)
		for _, value := range []string{"0", "1", "-1", "41", "", "-", "-0", "+1", "007", " 1", "1 ",
			"1.0", "1e3", "0x1", "1_0", "1\x00", "9223372036854775807", "9223372036854775808",
			"-9223372036854775808", "-9223372036854775809"} {
			for _, by := range []int64{0, 1, -1, 1<<63 - 1, -1 << 63} {
				wantReply(t, s, okReply, "set", "n", value, "ex", "100")
				if err := library.Set(ctx, key, []byte(value)); err != nil {
					t.Fatal(err)
				}
				sum, err := library.Add(ctx, key, by)
				want := fmt.Sprintf(":%d\r\n", sum)
				if err != nil {
					want = "-" + s.explain(err) + "\r\n"
				}
				wantReply(t, s, want, "incrby", "n", fmt.Sprint(by))
				stored, _ := library.Get(ctx, key)
				wantReply(t, s, bulkOf(string(stored)), "get", "n")
				wantReply(t, s, ":100\r\n", "ttl", "n")
			}
		}
	})
}

// A program on another node shares a counter with clients. Its receipts are no keys for them.
func TestKeysSharedWithAProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, program := inGroup(t)
		ctx, key := t.Context(), []byte("n")
		wantReply(t, s, ":40\r\n", "incrby", "n", "40")
		if sum, err := program.Add(ctx, key, 1, kv.Once(kv.NewRequestID())); sum != 41 {
			t.Fatal(sum, err)
		}
		wantReply(t, s, ":42\r\n", "incr", "n")
		wantReply(t, s, ":1\r\n", "expire", "n", "10")
		if it, err := program.Touch(ctx, key, time.Minute); string(it.Value) != "42" {
			t.Fatal(it, err)
		}
		wantReply(t, s, ":60\r\n", "ttl", "n")
		if err := program.Persist(ctx, key); err != nil {
			t.Fatal(err)
		}
		wantReply(t, s, ":0\r\n", "persist", "n")
		slot := fmt.Sprint(cluster.KeySlot(key))
		wantReply(t, s, ":1\r\n", "dbsize")
		wantReply(t, s, ":1\r\n", "cluster", "countkeysinslot", slot)
		wantReply(t, s, "*1\r\n"+bulkOf("n"), "cluster", "getkeysinslot", slot, "10")
	})
}

func TestMGetOfMoreThanGetManyTakes(t *testing.T) {
	s := opened(t)
	wantReply(t, s, okReply, "set", "a", "1")
	wantReply(t, s, "*10000\r\n"+strings.Repeat("$1\r\n1\r\n$-1\r\n", 5000),
		append([]string{"mget"}, slices.Repeat([]string{"a", "b"}, 5000)...)...)
}

// A command that reads before it writes gets its turn while others write the key without a pause.
func TestUpdateOfABusyKey(t *testing.T) {
	onAPrimary(t, func(t *testing.T, s *server) {
		for _, words := range [][]string{{"incr", "n"}, {"set", "n", "1"}, {"expire", "n", "100"}} {
			ctx, stop := context.WithTimeout(t.Context(), time.Second)
			var writers sync.WaitGroup
			for range 4 {
				writers.Go(func() {
					for ctx.Err() == nil {
						ask(s, words...)
					}
				})
				time.Sleep(450 * time.Microsecond) // so that some write is always under way
			}
			if got := ask(s, "getset", "n", "0"); got[0] != '$' || ctx.Err() != nil {
				t.Errorf("GETSET beside %q: %q, %v", words, got, ctx.Err())
			}
			stop()
			writers.Wait()
		}
	})
}
