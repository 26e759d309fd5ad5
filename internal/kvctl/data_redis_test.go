//go:build heavy && redis

package kvctl

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testport"
)

func TestImportFromARealRedis(t *testing.T) {
	d, n := realDesk(t)
	addr := testport.Addr(t)
	host, port, _ := net.SplitHostPort(addr)
	d.start("Ready to accept", "redis-server", "--bind", host, "--port", port, "--save", "",
		"--requirepass", "sesame")
	var commands strings.Builder
	add := func(words ...string) {
		fmt.Fprintf(&commands, "*%d\r\n", len(words))
		for _, w := range words {
			fmt.Fprintf(&commands, "$%d\r\n%s\r\n", len(w), w)
		}
	}
	var want digest
	randomEntries(t, 20_000, func(key, value []byte) {
		want.add(key, value, time.Time{})
		add("SET", string(key), string(value))
	})
	add("HSET", "user:1", "name", "ann")
	add("RPUSH", "todo", "a")
	add("SETRANGE", "huge", fmt.Sprint(64<<20), "a")
	add("SELECT", "2")
	expires := time.Now().Add(time.Hour)
	add("SET", "session", "s", "PXAT", fmt.Sprint(expires.UnixMilli()))
	d.tool(commands.String(), "redis-cli", "-h", host, "-p", port, "-a", "sesame", "--pipe")

	line := "import -from redis redis://" + addr
	d.kvctl(line, 1, "NOAUTH", "REDISCLI_AUTH")
	if strings.Contains(d.kvctl("import -from redis redis://:sesame@"+addr, 1), "sesame") {
		t.Error("the password was printed")
	}
	d.env["REDISCLI_AUTH"] = "sesame"
	d.kvctl(line, 4, "Imported: 20000", "holds a hash", "user:1", "holds a list",
		"more than 64 MiB huge", "database 2")
	holds(t, n, want)
	d.kvctl("import -from redis redis://default@"+addr+"/2", 0, "Imported: 1")
	it, err := n.Lookup(d.Context(), []byte("session"))
	if d.must(err); it.ExpiresAt.Sub(expires).Abs() > time.Minute {
		t.Errorf("it expires at %v, want %v", it.ExpiresAt, expires)
	}
}

// Redis counts the answers that wait for a client as its own memory.
func TestAnImportMakesRedisEvictNothing(t *testing.T) {
	d, n := realDesk(t)
	addr := testport.Addr(t)
	host, port, _ := net.SplitHostPort(addr)
	d.start("Ready to accept", "redis-server", "--bind", host, "--port", port, "--save", "",
		"--maxmemory-policy", "allkeys-lru")
	cli := func(input string, words ...string) string {
		return d.tool(input, append([]string{"redis-cli", "-h", host, "-p", port}, words...)...)
	}
	var want digest
	var commands strings.Builder
	for i, size := range append(slices.Repeat([]int{10_000, 100_000}, 100), 8<<20) {
		want.add(fmt.Append(nil, i), append(make([]byte, size), 'a'), time.Time{})
		fmt.Fprintf(&commands, "SETRANGE %d %d a\n", i, size)
	}
	cli(commands.String() + "ACL SETUSER reader on nopass ~* +@read\n")
	_, info, _ := strings.Cut(cli("", "INFO", "memory"), "used_memory:")
	used, err := strconv.Atoi(strings.Fields(info)[0])
	d.must(err)
	cli("", "CONFIG", "SET", "maxmemory", fmt.Sprint(used+256<<10))
	d.kvctl("import -dry-run -from redis redis://"+addr, 0, "import: 201")
	d.kvctl("import -from redis redis://reader@"+addr, 0, "Imported: 201")
	if got := cli("", "DBSIZE"); got != "201\n" {
		t.Errorf("Redis has lost keys, and has %s left", got)
	}
	holds(t, n, want)
}
