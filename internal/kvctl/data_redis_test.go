//go:build redis

package kvctl

import (
	"fmt"
	"net"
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
