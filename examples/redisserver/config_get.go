package main

import (
	"bytes"
	"net"
	"strconv"
	"strings"

	"github.com/hessonite/kv/examples/redisserver/internal/glob"
	"github.com/hessonite/kv/examples/redisserver/internal/resp"
)

var configCommands = subcommands{
	"get":       {1, -1, (*client).configGet, "<pattern> [<pattern> ...]"},
	"resetstat": {0, 0, configResetStat, ""},
	"set":       configRefused("SET"),
	"rewrite":   configRefused("REWRITE"),
}

func configRefused(name string) subcommand {
	return subcommand{0, -1, func(c *client, _ [][]byte) {
		c.Fail("ERR settings are given as flags when the server is started; CONFIG " + name +
			" is not supported")
	}, "is not supported: settings are flags"}
}

// configGet answers a setting under the name that was asked for, if that was one name and no
// pattern.
func (c *client) configGet(patterns [][]byte) {
	var found [][2]string
	for _, s := range c.s.settings() {
		for _, p := range patterns {
			if !glob.Match(bytes.ToLower(p), []byte(s[0])) {
				continue
			}
			if strings.EqualFold(string(p), s[0]) {
				s[0] = string(p)
			}
			found = append(found, s)
			break
		}
	}
	c.Map(len(found))
	for _, f := range found {
		c.Pair(f[0], f[1])
	}
}

// settings are those of this server under Redis' names, in order. The password is none of them.
func (s *server) settings() [][2]string {
	yes := func(b bool) string {
		if b {
			return "yes"
		}
		return "no"
	}
	return [][2]string{
		{"appendonly", "no"},
		{"bind", host(s.clients.Addr().String())},
		{"cluster-enabled", yes(s.cfg.clustered())},
		{"cluster-require-full-coverage", "no"},
		{"databases", "1"},
		{"dir", s.cfg.dir},
		{"maxclients", strconv.Itoa(s.cfg.maxClients)},
		{"maxmemory", strconv.FormatInt(s.cfg.maxMemory, 10)},
		{"maxmemory-policy", "noeviction"},
		{"min-replicas-to-write", strconv.Itoa(max(s.cfg.minInSync-1, 0))},
		{"port", port(s.clients.Addr().String())},
		{"proto-max-bulk-len", strconv.Itoa(resp.MaxRequest)},
		{"save", ""},
		{"tcp-keepalive", "15"},
		{"timeout", "0"},
	}
}

func host(addr string) string {
	h, _, _ := net.SplitHostPort(addr)
	return h
}

func port(addr string) string {
	_, p, _ := net.SplitHostPort(addr)
	return p
}

// redisAddress writes an address as Redis does in MOVED and CLUSTER NODES: IPv6 without brackets.
func redisAddress(addr string) string { return host(addr) + ":" + port(addr) }
