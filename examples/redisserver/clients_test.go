//go:build redis && clients

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// program runs a program to its end, and returns what it has printed.
func program(t *testing.T, dir, input string, words ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var errs strings.Builder
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Dir, cmd.Stdin, cmd.Stderr = dir, strings.NewReader(input), &errs
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%q: %v (README.md says what to install)\n%s%s", words, err, out, &errs)
	}
	return string(out)
}

// twoGroups starts two primaries and a replica. Their leases outlast a busy machine's pauses.
func twoGroups(t *testing.T) (addr string) {
	n1 := spawn(t, "-lease", "5s", "-id", "n1", "-bootstrap")
	n2 := spawn(t, "-lease", "5s", "-id", "n2", "-join", n1.peer)
	n3 := spawn(t, "-lease", "5s", "-id", "n3", "-join", n1.peer)
	expect(t, n1.addr, okReply, "cluster", "addslotsrange", "0", "8191")
	expect(t, n2.addr, okReply, "cluster", "addslotsrange", "8192", "16383")
	expect(t, n3.addr, okReply, "cluster", "replicate", "n1", "sync")
	addressesKnown(t, n1, n2, n3)
	return n1.addr
}

// Libraries work with their default settings, pipelines and transactions.
func TestClients(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/clients")); err != nil {
		t.Fatal(err)
	}
	program(t, dir, "", "npm", "ci", "--prefer-offline", "--ignore-scripts", "--no-audit",
		"--no-fund")
	for mode, addr := range map[string]string{"single": spawn(t).addr, "cluster": twoGroups(t)} {
		programs := map[string][]string{
			"redis-py":   {"/usr/bin/python3", "redis_py.py"}, // the one that has Debian's packages
			"php-redis":  {"php", "phpredis.php"},
			"node-redis": {"node", "node_redis.mjs"},
			"ioredis":    {"node", "ioredis.mjs"},
		}
		if mode == "single" { // its client knows no clusters
			programs["scs"] = []string{"go", "run", "scs.go"}
		}
		for name, words := range programs {
			t.Run(mode+"/"+name, func(t *testing.T) {
				words = append(words, mode, host(addr), port(addr))
				matches(t, program(t, dir, "", words...), `^ok\n$`)
			})
		}
		t.Run(mode+"/go-redis", func(t *testing.T) { goRedis(t, addr, mode == "cluster") })
		t.Run(mode+"/redis-cli", func(t *testing.T) {
			const input = "set a 1\nwatch a\nmulti\nincr a\nget a\nexec\nhelp setex\n"
			got := program(t, dir, input, "redis-cli", "-c", "-h", host(addr), "-p", port(addr))
			matches(t, got, `QUEUED\nQUEUED\n2\n2\n`, `key seconds value`)
		})
	}
}

func goRedis(t *testing.T, addr string, cluster bool) {
	ctx := t.Context()
	// After a time-out the client would send a command again, and so count twice.
	r := redis.NewUniversalClient(&redis.UniversalOptions{
		Addrs: []string{addr}, IsClusterMode: cluster, ReadTimeout: time.Minute,
	})
	defer r.Close()
	for i := range 20 {
		key := fmt.Sprint("go", i)
		incr := func(p redis.Pipeliner) error { return p.Incr(ctx, key).Err() }
		_, piped := r.Pipelined(ctx, incr)
		_, atomic := r.TxPipelined(ctx, incr)
		watched := r.Watch(ctx, func(tx *redis.Tx) error {
			r.Incr(ctx, key)
			_, err := tx.TxPipelined(ctx, incr)
			return err
		}, key)
		got := r.Get(ctx, key).Val()
		if got != "3" || piped != nil || atomic != nil || !errors.Is(watched, redis.TxFailedErr) {
			t.Fatal(got, piped, atomic, watched)
		}
	}
	if err := errors.Join(r.ClientInfo(ctx).Err(), r.Command(ctx).Err()); err != nil {
		t.Error(err)
	}
}

// After the same commands, redis_exporter shows the same numbers as for Redis.
func TestClientsExporter(t *testing.T) {
	for _, addr := range []string{
		redisServer(t, "--maxclients", "77"), spawn(t, "-maxclients", "77").addr,
	} {
		hears(t, addr, "mset a 1 b 2\nsetex c 9999 3\npsetex d 1 4\nmget a b x\nttl c\nquit\n")
		awaitInfo(t, addr, "expired_keys", "1")
		metrics := scrape(t, addr)
		for _, want := range []string{
			`up 1`, `exporter_last_scrape_error{err=""} 0`, `db_keys{db="db0"} 3`,
			`db_keys_expiring{db="db0"} 1`, `db_avg_ttl_seconds{db="db0"} [\d.]+`,
			`keyspace_hits_total 3`, `keyspace_misses_total 1`, `expired_keys_total 1`,
			`evicted_keys_total 0`, `blocked_clients 0`, `config_maxclients 77`,
			`connected_slaves 0`, `net_input_bytes_total [1-9].*`, `net_output_bytes_total [1-9].*`,
			`cpu_user_seconds_total \d.*`, `memory_used_bytes [1-9].*`,
		} {
			matches(t, metrics, `(?m)^redis_`+want+`$`)
		}
	}
	matches(t, scrape(t, twoGroups(t)), `\nredis_connected_slaves 1\n`,
		`\nredis_cluster_slots_ok 16384\n`, `\nredis_cluster_known_nodes 3\n`,
		`\nredis_connected_slave_lag_seconds{`)
}

// scrape returns what a new redis_exporter says about a server.
func scrape(t *testing.T, addr string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	cmd := exec.CommandContext(t.Context(), "prometheus-redis-exporter", "-redis-only-metrics",
		"-redis.addr", "redis://"+addr, "-web.listen-address", l.Addr().String())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	web := http.Client{Timeout: time.Minute}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(time.Minute); ; <-tick.C {
		r, err := web.Get("http://" + l.Addr().String() + "/metrics")
		if err == nil {
			defer r.Body.Close()
			b, _ := io.ReadAll(r.Body) // the caller misses what did not come
			return string(b)
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}
