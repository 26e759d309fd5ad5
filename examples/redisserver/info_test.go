package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/examples/redisserver/internal/tui"
)

func matches(t *testing.T, text string, patterns ...string) {
	t.Helper()
	for _, p := range patterns {
		if !regexp.MustCompile(p).MatchString(text) {
			t.Errorf("no %s in\n%s", p, text)
		}
	}
}

func awaitInfo(t *testing.T, addr, name, value string) {
	t.Helper()
	eventually(t, addr, time.Minute, func(r string) bool { return tui.Fields(r)[name] == value },
		"info")
}

func TestInfoCounts(t *testing.T) {
	s := start(t, "-maxclients", "77")
	const sent = "set a 1\nsetex b 9999 1\nmget a b c\nquit\n"
	got := hears(t, s.addr, sent)
	c := talkTo(t, s.addr)
	matches(t, c.do(t, "info"), `db0:keys=2,expires=1,avg_ttl=9\d{6}\r`, `run_id:[0-9a-f]{40}\r`,
		`maxclients:77\r`, `keyspace_hits:2\r`, `keyspace_misses:1\r`, `# CPU\r`,
		fmt.Sprintf(`total_net_input_bytes:%d\r`, len(sent)+len(encode("info"))),
		fmt.Sprintf(`total_net_output_bytes:%d\r`, len(got)))
	c.do(t, "pexpire", "b", "1")
	awaitInfo(t, s.addr, "expired_keys", "1")
	awaitInfo(t, s.addr, "db0", "keys=1,expires=0,avg_ttl=0")
	eventually(t, s.addr, time.Minute, func(r string) bool {
		return tui.Number(tui.Fields(r)["instantaneous_ops_per_sec"]) > 0
	}, "info", "stats")
	c.do(t, "config", "resetstat")
	matches(t, c.do(t, "info"), `expired_keys:0\r`)
}

func TestEstimateOfExpiringKeys(t *testing.T) {
	s := opened(t)
	d := newDialog(t, s)
	for i := range sampleKeys {
		d.say(fmt.Sprintf("set user:%d 1; setex session:%[1]d 9999 1", i))
	}
	if got := s.sampleExpiries(s.node.Status()).share; got < 0.48 || got > 0.52 {
		t.Errorf("half of the keys expire, not %v", got)
	}
}

func TestClientList(t *testing.T) {
	s := start(t)
	c := talkTo(t, s.addr)
	for _, line := range []string{"client setname bob", "multi", "get a"} {
		c.do(t, strings.Fields(line)...)
	}
	waiter := talkTo(t, s.addr)
	if _, err := waiter.Write(encode("wait", "1", "0")); err != nil {
		t.Fatal(err)
	}
	awaitInfo(t, s.addr, "blocked_clients", "1")
	matches(t, talkTo(t, s.addr).do(t, "client", "list"), `flags=b .* cmd=wait `,
		` addr=`+c.LocalAddr().String()+` .* name=bob .* flags=x .* multi=1 .* cmd=get `)
	waiter.Close()
	awaitInfo(t, s.addr, "blocked_clients", "0")
}

func TestDescriptionsOfACluster(t *testing.T) {
	c := talkTo(t, start(t, "-id", "n1", "-bootstrap", "-announce", "[::1]:7001").addr)
	c.do(t, "cluster", "addslotsrange", "0", "16383")
	_, line, _ := strings.Cut(c.do(t, "cluster", "nodes"), "\n")
	matches(t, line, ` ::1:7001@`)
	if n, err := tui.ParseNode(line); n.Addr != "[::1]:7001" {
		t.Errorf("%+v, %v", n, err)
	}
	c.do(t, "hello", "3")
	matches(t, c.do(t, "cluster", "slots"), `\n::1\r`, `%0\r\n$`)
	for _, name := range []string{"CLIENT", "CLUSTER", "COMMAND", "CONFIG"} {
		matches(t, c.do(t, name, "help"), `^\*\d+\r\n\+`+name+` <subcommand>`, `\+HELP\r\n$`)
	}
	matches(t, c.do(t, "command", "list", "filterby", "aclcat", "transaction"), `^\*5\r`)
}
