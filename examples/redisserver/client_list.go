package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hessonite/kv/examples/redisserver/internal/resp"
)

// profile is what CLIENT LIST shows of the state that only a client's own goroutine may read.
type profile struct {
	name, libName, libVersion string
	last                      *command
	proto                     int
	queued, queuedBytes       int // -1 and 0 outside of MULTI
	readonly, blocked         bool
}

// publish shows the client's state to others. It takes the lock only after a change.
func (c *client) publish() {
	p := profile{c.name, c.libName, c.libVersion, c.last, c.Proto, -1, 0, c.readonly, c.blocked}
	if c.multi != nil {
		p.queued, p.queuedBytes = len(c.multi.calls), c.multi.size
	}
	if p != c.shown {
		c.showing.Lock()
		defer c.showing.Unlock()
		c.shown = p
	}
}

// describeTo returns the client's line in CLIENT LIST. It has every field of Redis 7.0, because
// libraries insist on them. Those about Redis' buffers are 0.
func (c *client) describeTo(asker *client) string {
	c.showing.Lock()
	p := c.shown
	c.showing.Unlock()
	flags := strings.Repeat("x", btoi(p.queued >= 0)) + strings.Repeat("b", btoi(p.blocked)) +
		strings.Repeat("r", btoi(p.readonly))
	idle := 0.0
	fd := -1
	cmd := "NULL"
	if c != asker {
		idle = sinceSeconds(time.Unix(0, max(c.since.UnixNano(), c.activity.last.Load())))
	}
	if socket, ok := c.conn.(syscall.Conn); ok { // not with TLS
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(func(n uintptr) { fd = int(n) }) // it fails once the client has gone
		}
	}
	if p.last != nil {
		cmd = p.last.name
	}
	return fmt.Sprintf("id=%d addr=%s laddr=%s fd=%d name=%s age=%d idle=%d flags=%s db=0 "+
		"sub=0 psub=0 ssub=0 multi=%d qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=%d rbs=0 rbp=0 "+
		"obl=0 oll=0 omem=0 tot-mem=0 events=r cmd=%s user=default redir=-1 resp=%d "+
		"lib-name=%s lib-ver=%s\n",
		c.id, c.conn.RemoteAddr(), c.conn.LocalAddr(), fd, p.name, int(sinceSeconds(c.since)),
		int(idle), cmp.Or(flags, "N"), p.queued, p.queuedBytes, cmd, p.proto, p.libName,
		p.libVersion)
}

func clientInfo(c *client, _ [][]byte) {
	c.publish()
	c.Text(c.describeTo(c))
}

func clientList(c *client, args [][]byte) {
	only, fault := parseClientFilter(args)
	if fault != "" {
		c.Fail(fault)
		return
	}
	c.publish()
	var all []*client
	c.s.watchdog.each(func(other *client) {
		if only == nil || only[other.id] {
			all = append(all, other)
		}
	})
	slices.SortFunc(all, func(a, b *client) int { return cmp.Compare(a.id, b.id) })
	var b strings.Builder
	for _, other := range all {
		b.WriteString(other.describeTo(c))
	}
	c.Text(b.String())
}

// parseClientFilter returns the IDs that are asked for, or nil for all.
func parseClientFilter(args [][]byte) (only map[int64]bool, fault string) {
	only = map[int64]bool{}
	switch {
	case len(args) == 0:
		return nil, ""
	case len(args) == 2 && keyword(args[0]) == "type":
		switch keyword(args[1]) {
		case "normal":
			return nil, ""
		case "master", "replica", "slave", "pubsub": // nodes are no clients here
			return only, ""
		}
		return nil, "ERR Unknown client type '" + resp.Clean(args[1][:min(len(args[1]), 64)]) + "'"
	case len(args) > 1 && keyword(args[0]) == "id":
		for _, a := range args[1:] {
			id, err := resp.ParseInt(a)
			if err != nil {
				return nil, "ERR Invalid client ID"
			}
			only[id] = true
		}
		return only, ""
	}
	return nil, syntaxError
}
