package main

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv/examples/redisserver/internal/peers"
)

// awaitText repeats a command until its reply has a text.
func awaitText(t *testing.T, n *running, command, text string) string {
	t.Helper()
	return eventually(t, n.addr, 30*time.Second,
		func(r string) bool { return strings.Contains(r, text) }, strings.Fields(command)...)
}

func TestMigrateSlots(t *testing.T) {
	n1, n2 := pair(t)
	n3 := start(t, "-id", "n3", "-join", n1.peer)
	awaitText(t, n1, "cluster nodes", n3.addr)
	expect(t, n1.addr, okReply, "set", "b", "stays")
	for words, want := range map[string]string{
		"slots 0 63 node n3":                                "syntax error",
		"slotsrange 0 63 node":                              "syntax error",
		"slotsrange node n3":                                "No slot ranges",
		"slotsrange 0 node n3":                              "No end slot",
		"slotsrange 0 16384 node n3":                        "out of range",
		"slotsrange 0 63 node n9":                           "Unknown node",
		"slotsrange 0 63 node n1":                           "can not be this node",
		"slotsrange 1 64 node n3":                           "blocks of 64, here 0-127",
		"slotsrange 0 16383 node n3":                        "must keep",
		"slotsrange 0 63 node n3 slotsrange 0 63 node n2":   "overlap",
		"slotsrange 0 63 node n3 slotsrange 64 127 node n3": "one migration",
	} {
		awaitText(t, n1, "cluster migrateslots "+words, want)
	}
	awaitText(t, n2, "cluster migrateslots slotsrange 0 63 node n3", "only be used on primary")
	awaitText(t, n3, "cluster migrateslots slotsrange 0 63 node n2", "not served by this node")
	expect(t, n1.addr, "*0\r\n", "cluster", "getslotmigrations")

	// After a time-out the client would send a command again, and so count twice.
	client := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: []string{n1.addr}, ReadTimeout: time.Minute,
	})
	defer client.Close()
	var g errgroup.Group
	stop, sum := make(chan bool, 1), 0
	g.Go(func() (err error) {
		for ; err == nil && (len(stop) == 0 || sum == 0); sum++ {
			err = client.Incr(t.Context(), "a").Err()
		}
		return err
	})
	awaitText(t, n1, "cluster migrateslots slotsrange 64 127 8192 16383 node "+redisID("n3")+
		" slotsrange 0 63 node n2", okReply)
	awaitText(t, n2, "cluster getslotmigrations", "success")
	if stop <- true; g.Wait() != nil {
		t.Fatal(g.Wait())
	}
	for n, operation := range map[*running]string{n1: "EXPORT", n3: "IMPORT"} {
		for _, text := range []string{operation, "success", "64-127 8192-16383", redisID("n3")} {
			awaitText(t, n, "cluster getslotmigrations", text)
		}
	}
	expect(t, n3.addr, ":"+strconv.Itoa(sum+1)+"\r\n", "incr", "a")
	awaitText(t, n1, "get a", "-MOVED 15495 "+n3.addr)
	expect(t, n1.addr, "*1\r\n$1\r\nb\r\n", "keys", "*")
	expect(t, n3.addr, ":1\r\n", "dbsize")
	awaitText(t, n1, "cluster migrateslots slotsrange 128 191 node n3", "do not merge")
}

func TestMigrationIsCancelled(t *testing.T) {
	n1 := start(t, "-id", "n1", "-bootstrap")
	n2 := start(t, "-id", "n2", "-join", n1.peer, "-sync-rate", "10000")
	expect(t, n1.addr, okReply, "cluster", "addslotsrange", "0", "16383")
	for i := range 20 {
		expect(t, n1.addr, okReply, "set", strconv.Itoa(i), strings.Repeat("x", 200_000))
	}
	const migrate = "cluster migrateslots slotsrange 0 8191 node n2"
	awaitText(t, n1, migrate, okReply)
	awaitText(t, n2, "info replication", "master_sync_in_progress:1")
	awaitText(t, n1, migrate, "already migrating slot 0")
	awaitText(t, n2, "cluster cancelslotmigrations", "No migrations ongoing")
	expect(t, n1.addr, okReply, "cluster", "cancelslotmigrations")
	awaitText(t, n1, "cluster getslotmigrations", "cancelled")
	awaitText(t, n2, "cluster getslotmigrations", "failed")
	awaitText(t, n2, "info replication", "node_state:unassigned")
	expect(t, n1.addr, ":20\r\n", "dbsize")
	expect(t, n2.addr, ":0\r\n", "dbsize")
}

func TestMigrationSparesKeptKeys(t *testing.T) {
	n1, n2 := pair(t)
	expect(t, n1.addr, okReply, "set", "a", "1")
	expect(t, n2.addr, okReply, "cluster", "reset", "soft")
	awaitText(t, n1, "cluster migrateslots slotsrange 0 63 node n2", okReply)
	awaitText(t, n1, "cluster getslotmigrations", "has kept keys")
	expect(t, n2.addr, ":1\r\n", "dbsize")
}

func FuzzImportMessage(f *testing.F) {
	f.Add([]byte(`{"name":"a","slots":"0-63","error":"e"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := parseImport(b)
		if b, _ = json.Marshal(m); err != nil || len(b) > peers.MaxMessage {
			return
		}
		if again, err := parseImport(b); err != nil || !again.Slots.Equal(m.Slots) {
			t.Errorf("%v became %v, %v", m, again, err)
		}
	})
}
