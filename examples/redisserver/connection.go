package main

import (
	"runtime"
	"strconv"
	"strings"

	"github.com/hessonite/kv/examples/redisserver/internal/resp"
)

var connectionCommands = []command{
	{name: "ping", arity: -1, flags: "fast",
		group: "connection", since: "1.0.0", run: cmdPing,
		summary: "Returns the server's liveliness response."},
	{name: "echo", arity: 2, flags: "fast",
		group: "connection", since: "1.0.0", run: func(c *client, a [][]byte) { c.Value(a[1]) },
		summary: "Returns the given string."},
	{name: "quit", inMulti: atOnce, arity: -1, anybody: true, flags: "fast",
		group: "connection", since: "1.0.0", run: cmdQuit,
		summary: "Closes the connection."},
	{name: "select", arity: 2, flags: "fast",
		group: "connection", since: "1.0.0", run: cmdSelect,
		summary: "Changes the selected database."},
	{name: "hello", inMulti: barred, arity: -1, anybody: true, flags: "fast",
		group: "connection", since: "6.0.0", run: cmdHello,
		summary: "Handshakes with the Redis server."},
	{name: "auth", arity: -2, anybody: true, flags: "fast",
		group: "connection", since: "1.0.0", run: cmdAuth,
		summary: "Authenticates the connection."},
	{name: "client", arity: -2,
		group: "connection", since: "2.4.0", subs: clientCommands, run: clientCommands.run,
		summary: "A container for client connection commands."},
	{name: "readonly", arity: 1, flags: "fast",
		group: "cluster", since: "3.0.0", run: cmdReadOnly,
		summary: "Enables read-only queries for a connection to a Redis Cluster replica node."},
	{name: "readwrite", arity: 1, flags: "fast",
		group: "cluster", since: "3.0.0", run: cmdReadWrite,
		summary: "Enables read-write queries for a connection to a Redis Cluster replica node."},
	{name: "asking", arity: 1, flags: "fast",
		group: "cluster", since: "3.0.0", run: cmdAsking,
		summary: "Signals that a cluster client is following an -ASK redirect."},
	{name: "command", arity: -1,
		group: "server", since: "2.8.13", subs: commandCommands, run: cmdCommand,
		summary: "Returns detailed information about all commands."},
}

func cmdPing(c *client, args [][]byte) {
	switch len(args) {
	case 1:
		c.Simple("PONG")
	case 2:
		c.Value(args[1])
	default:
		c.wrongNumber("ping")
	}
}

func cmdQuit(c *client, _ [][]byte) {
	c.OK()
	c.closing = true // when the answer is sent
}

func cmdSelect(c *client, args [][]byte) {
	switch n, err := resp.ParseInt(args[1]); {
	case err != nil:
		c.Fail(notInteger)
	case n != 0 && c.s.cfg.clustered():
		c.Fail("ERR SELECT is not allowed in cluster mode")
	case n != 0:
		c.Fail("ERR DB index is out of range")
	default:
		c.OK()
	}
}

const wrongPassword = "WRONGPASS invalid username-password pair or user is disabled."

// authenticate checks a user, who can only be the default one, and a password; it answers an error.
func (c *client) authenticate(user, password []byte) bool {
	if string(user) != "default" || c.s.cfg.password != "" && !c.password(password) {
		c.Fail(wrongPassword)
		return false
	}
	c.known = true
	return true
}

func cmdAuth(c *client, args [][]byte) {
	user := []byte("default")
	switch {
	case len(args) > 3:
		c.Fail(syntaxError)
		return
	case len(args) == 3:
		user = args[1]
	case c.s.cfg.password == "":
		c.Fail("ERR AUTH <password> called without any password configured for the default user. " +
			"Are you sure your configuration is correct?")
		return
	}
	if c.authenticate(user, args[len(args)-1]) {
		c.OK()
	}
}

// HELLO [version [AUTH user password] [SETNAME name]]
func cmdHello(c *client, args [][]byte) {
	proto := c.Proto
	if len(args) > 1 {
		n, err := resp.ParseInt(args[1])
		switch {
		case err != nil:
			c.Fail("ERR Protocol version is not an integer or out of range")
			return
		case n != 2 && n != 3:
			c.Fail("NOPROTO unsupported protocol version")
			return
		}
		proto = int(n)
	}
	name, named := "", false
	for i := 2; i < len(args); {
		switch word := strings.ToLower(string(args[i][:min(len(args[i]), 8)])); {
		case word == "auth" && i+2 < len(args):
			if !c.authenticate(args[i+1], args[i+2]) {
				return
			}
			i += 3
		case word == "setname" && i+1 < len(args):
			if name, named = string(args[i+1]), true; !validName(name) {
				c.Fail(badName)
				return
			}
			i += 2
		default:
			c.Fail("ERR Syntax error in HELLO option '" +
				resp.Clean(args[i][:min(len(args[i]), 64)]) + "'")
			return
		}
	}
	if !c.known {
		c.Fail("NOAUTH HELLO must be called with the client already authenticated, " +
			"otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate " +
			"the client and select the RESP protocol version at the same time")
		return
	}
	if named {
		c.name = name
	}
	c.Proto = proto
	mode, role := "standalone", c.s.role()
	if c.s.cfg.clustered() {
		mode = "cluster"
	}
	c.Map(7)
	c.Pair("server", "redis")
	c.Pair("version", redisVersion)
	c.Bulk("proto")
	c.Int(int64(proto))
	c.Bulk("id")
	c.Int(c.id)
	c.Pair("mode", mode)
	c.Pair("role", role)
	c.Bulk("modules")
	c.Array(0)
}

const badName = "ERR Client names cannot contain spaces, newlines or special characters."

func validName(s string) bool {
	for i := range len(s) {
		if s[i] < '!' || s[i] > '~' {
			return false
		}
	}
	return len(s) <= 1024
}

var clientCommands = subcommands{
	"id":      {0, 0, func(c *client, _ [][]byte) { c.Int(c.id) }, ""},
	"setname": {1, 1, clientSetName, "<name>"},
	"getname": {0, 0, clientGetName, ""},
	"setinfo": {2, 2, clientSetInfo, "(LIB-NAME|LIB-VER) <value>"},
	"info":    {0, 0, clientInfo, ""},
	"list":    {0, -1, clientList, "[TYPE <type>|ID <id> [<id> ...]]"},
}

func clientSetName(c *client, args [][]byte) {
	if !validName(string(args[0])) {
		c.Fail(badName)
		return
	}
	c.name = string(args[0])
	c.OK()
}

func clientGetName(c *client, _ [][]byte) {
	if c.name == "" {
		c.Null()
		return
	}
	c.Bulk(c.name)
}

func clientSetInfo(c *client, args [][]byte) {
	switch attr := strings.ToLower(string(args[0][:min(len(args[0]), 16)])); {
	case attr != "lib-name" && attr != "lib-ver":
		c.Fail("ERR Unrecognized option '" + resp.Clean(args[0][:min(len(args[0]), 64)]) + "'")
	case !validName(string(args[1])):
		c.Fail("ERR " + attr + " cannot contain spaces, newlines or special characters.")
	case attr == "lib-name":
		c.libName = string(args[1])
		c.OK()
	default:
		c.libVersion = string(args[1])
		c.OK()
	}
}

func cmdReadOnly(c *client, _ [][]byte) {
	if !c.s.cfg.clustered() {
		c.Fail(notClustered)
		return
	}
	c.readonly = true
	c.OK()
}

// ASKING has no effect: no slot is ever between two nodes.
func cmdAsking(c *client, _ [][]byte) {
	if !c.s.cfg.clustered() {
		c.Fail(notClustered)
		return
	}
	c.OK()
}

func cmdReadWrite(c *client, _ [][]byte) {
	if !c.s.cfg.clustered() {
		c.Fail(notClustered)
		return
	}
	c.readonly = false
	c.OK()
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// platform is what INFO says of it.
func platform() string {
	return runtime.GOOS + " " + runtime.GOARCH + " " + strconv.Itoa(strconv.IntSize)
}
