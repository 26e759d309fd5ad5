package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hessonite/kv/examples/redisserver/internal/tui"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// user is a client that writes its own key and reads it back, until it is told to stop.
type user struct {
	done  atomic.Int64
	worst time.Duration
	err   error
}

// patient repeats a command while the primary has no lease: on a machine that is busy enough that
// happens to servers that nobody has told to end.
func patient(do func(words ...string) (string, error)) func(words ...string) (string, error) {
	return func(words ...string) (string, error) {
		for {
			r, err := do(words...)
			if err == nil || !strings.Contains(err.Error(), "without a lease") && !strings.Contains(err.Error(), "CLUSTERDOWN") {
				return r, err
			}
		}
	}
}

// run does one thing after the other with a function that sends a command.
func (u *user) run(stop <-chan struct{}, key string, do func(words ...string) (string, error)) {
	do = patient(do)
	// Users without a pause take all processors, so only those of the long size do without.
	pause := testkit.BySize(20*time.Millisecond, 10*time.Millisecond, 0)
	for i := 0; ; i++ {
		select {
		case <-stop:
			return
		case <-time.After(pause):
		}
		value := fmt.Sprint(i)
		began := time.Now()
		if _, err := do("SET", key, value); err != nil {
			u.err = fmt.Errorf("SET %d: %w", i, err)
			return
		}
		got, err := do("GET", key)
		if err != nil || got != value {
			u.err = fmt.Errorf("GET %d: %q, %w", i, got, err)
			return
		}
		u.worst = max(u.worst, time.Since(began))
		u.done.Add(1)
	}
}

// plain is a client without a library: one connection, which goes where it is sent. Each command
// gets an answer.
type plain struct{ c *talker }

func (p *plain) connect(addr string) error {
	c, err := net.Dial("tcp", addr)
	if err == nil {
		p.c = &talker{c, bufio.NewReader(c)}
	}
	return err
}

func (p *plain) do(words ...string) (string, error) {
	for range 5 {
		if _, err := p.c.Write(encode(words...)); err != nil {
			return "", err
		}
		r, err := p.c.reply()
		if err != nil {
			return "", err
		}
		r = strings.TrimSuffix(r, "\r\n")
		if moved, ok := strings.CutPrefix(r, "-MOVED "); ok {
			_, addr, _ := strings.Cut(moved, " ")
			p.c.Close()
			if err := p.connect(addr); err != nil {
				return "", err
			}
			continue
		}
		if strings.HasPrefix(r, "-") {
			return "", errors.New(r)
		}
		if _, value, ok := strings.Cut(r, "\r\n"); ok {
			r = value
		}
		return r, nil
	}
	return "", errors.New("sent to and fro")
}

// Clients do not notice that each server of a cluster is told to end and started again, one after
// the other.
func TestRollingRestart(t *testing.T) {
	dir := t.TempDir()
	flags := func(id string, more ...string) []string {
		return slices.Concat(fixedAddrs(t), more,
			[]string{"-id", id, "-dir", dir + "/" + id, "-auto-failover"})
	}
	n1 := spawn(t, flags("n1", "-bootstrap")...)
	n2 := spawn(t, flags("n2", "-voter", "-join", n1.peer)...)
	n3 := spawn(t, flags("n3", "-voter", "-join", n1.peer+","+n2.peer)...)
	all := []*process{n1, n2, n3}
	expect(t, n1.addr, okReply, "cluster", "addslotsrange", "0", "16383")
	expect(t, n2.addr, okReply, "cluster", "replicate", "n1", "sync")
	expect(t, n3.addr, okReply, "cluster", "replicate", "n1", "sync")

	library := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{n1.addr, n2.addr, n3.addr}})
	defer library.Close()
	replicas := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{n1.addr, n2.addr, n3.addr}, ReadOnly: true})
	defer replicas.Close()
	stop := make(chan struct{})
	var running sync.WaitGroup
	users := map[string]*user{}
	join := func(key string, do func(words ...string) (string, error)) {
		u := &user{}
		users[key] = u
		running.Go(func() { u.run(stop, key, do) })
	}
	for i := range 4 {
		join(fmt.Sprint("library", i), func(words ...string) (string, error) {
			if words[0] == "GET" {
				return library.Get(context.Background(), words[1]).Result()
			}
			return library.Set(context.Background(), words[1], words[2], 0).Result()
		})
		p := &plain{}
		if err := p.connect(n1.addr); err != nil {
			t.Fatal(err)
		}
		join(fmt.Sprint("plain", i), p.do)
	}
	written := ""
	join("reader of replicas", func(words ...string) (string, error) {
		if words[0] == "SET" {
			written = words[2]
			return library.Set(context.Background(), words[1], words[2], 0).Result()
		}
		_, err := replicas.Get(context.Background(), words[1]).Result()
		if errors.Is(err, redis.Nil) {
			err = nil
		}
		return written, err // a replica may answer with an earlier one
	})
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	progress := func() {
		t.Helper()
		for key, u := range users {
			for before, end := u.done.Load(), time.Now().Add(20*time.Second); u.done.Load() < before+10; <-tick.C {
				if time.Now().After(end) {
					t.Errorf("%s does not get on", key)
					return
				}
			}
		}
	}
	for i, p := range all {
		progress()
		began := time.Now()
		p.terminate(t)
		t.Logf("%s ended in %v", p.id, time.Since(began))
		others := all[(i+1)%3].peer + "," + all[(i+2)%3].peer
		all[i] = spawn(t, flags(p.id, "-listen", p.addr, "-peer", p.peer, "-join", others, "-voter")...)
		eventually(t, all[i].addr, time.Minute, func(r string) bool {
			return tui.Fields(r)["node_state"] == "following"
		}, "info", "replication")
	}
	progress()
	close(stop)
	running.Wait()
	for key, u := range users {
		if u.err != nil {
			t.Errorf("%s: %v", key, u.err)
		}
		t.Logf("%s: %d times, at worst %v", key, u.done.Load(), u.worst)
	}
}

// A server that is told to end is not ready any more, whatever its node says.
func TestNotReadyAtTheEnd(t *testing.T) {
	s := &server{}
	h := s.readyUntilTheEnd(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) }))
	for _, want := range []int{http.StatusOK, http.StatusServiceUnavailable} {
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/readyz", nil)); w.Code != want {
			t.Errorf("%d, want %d", w.Code, want)
		}
		s.ending.Store(true)
	}
}
