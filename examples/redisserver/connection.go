package main

import (
	"runtime"
	"strconv"
	"strings"
)

var connectionCommands = []command{
	{name: "ping", arity: -1, flags: "fast",
		group: "connection", since: "1.0.0", run: cmdPing,
		summary: "Returns the server's liveliness response."},
	{name: "echo", arity: 2, flags: "fast",
		group: "connection", since: "1.0.0", run: func(c *client, a [][]byte) { c.value(a[1]) },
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
		c.simple("PONG")
	case 2:
		c.value(args[1])
	default:
		c.wrongNumber("ping")
	}
}

func cmdQuit(c *client, _ [][]byte) {
	c.ok()
	c.closing = true // when the answer is sent
}

func cmdSelect(c *client, args [][]byte) {
	switch n, err := parseInt(args[1]); {
	case err != nil:
		c.fail(notInteger)
	case n != 0 && c.s.cfg.clustered():
		c.fail("ERR SELECT is not allowed in cluster mode")
	case n != 0:
		c.fail("ERR DB index is out of range")
	default:
		c.ok()
	}
}

const wrongPassword = "WRONGPASS invalid username-password pair or user is disabled."

// authenticate checks a user, who can only be the default one, and a password; it answers an error.
func (c *client) authenticate(user, password []byte) bool {
	if string(user) != "default" || c.s.cfg.password != "" && !c.password(password) {
		c.fail(wrongPassword)
		return false
	}
	c.known = true
	return true
}

func cmdAuth(c *client, args [][]byte) {
	user := []byte("default")
	switch {
	case len(args) > 3:
		c.fail(syntaxError)
		return
	case len(args) == 3:
		user = args[1]
	case c.s.cfg.password == "":
		c.fail("ERR AUTH <password> called without any password configured for the default user. " +
			"Are you sure your configuration is correct?")
		return
	}
	if c.authenticate(user, args[len(args)-1]) {
		c.ok()
	}
}

// HELLO [version [AUTH user password] [SETNAME name]]
func cmdHello(c *client, args [][]byte) {
	proto := c.proto
	if len(args) > 1 {
		n, err := parseInt(args[1])
		switch {
		case err != nil:
			c.fail("ERR Protocol version is not an integer or out of range")
			return
		case n != 2 && n != 3:
			c.fail("NOPROTO unsupported protocol version")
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
				c.fail(badName)
				return
			}
			i += 2
		default:
			c.fail("ERR Syntax error in HELLO option '" +
				clean(args[i][:min(len(args[i]), 64)]) + "'")
			return
		}
	}
	if !c.known {
		c.fail("NOAUTH HELLO must be called with the client already authenticated, " +
			"otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate " +
			"the client and select the RESP protocol version at the same time")
		return
	}
	if named {
		c.name = name
	}
	c.proto = proto
	mode, role := "standalone", c.s.role()
	if c.s.cfg.clustered() {
		mode = "cluster"
	}
	c.dict(7)
	c.pair("server", "redis")
	c.pair("version", redisVersion)
	c.bulk("proto")
	c.int(int64(proto))
	c.bulk("id")
	c.int(c.id)
	c.pair("mode", mode)
	c.pair("role", role)
	c.bulk("modules")
	c.array(0)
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
	"id":      {0, 0, func(c *client, _ [][]byte) { c.int(c.id) }, ""},
	"setname": {1, 1, clientSetName, "<name>"},
	"getname": {0, 0, clientGetName, ""},
	"setinfo": {2, 2, clientSetInfo, "(LIB-NAME|LIB-VER) <value>"},
	"info":    {0, 0, clientInfo, ""},
	"list":    {0, -1, clientList, "[TYPE <type>|ID <id> [<id> ...]]"},
}

func clientSetName(c *client, args [][]byte) {
	if !validName(string(args[0])) {
		c.fail(badName)
		return
	}
	c.name = string(args[0])
	c.ok()
}

func clientGetName(c *client, _ [][]byte) {
	if c.name == "" {
		c.null()
		return
	}
	c.bulk(c.name)
}

func clientSetInfo(c *client, args [][]byte) {
	switch attr := strings.ToLower(string(args[0][:min(len(args[0]), 16)])); {
	case attr != "lib-name" && attr != "lib-ver":
		c.fail("ERR Unrecognized option '" + clean(args[0][:min(len(args[0]), 64)]) + "'")
	case !validName(string(args[1])):
		c.fail("ERR " + attr + " cannot contain spaces, newlines or special characters.")
	case attr == "lib-name":
		c.libName = string(args[1])
		c.ok()
	default:
		c.libVersion = string(args[1])
		c.ok()
	}
}

func cmdReadOnly(c *client, _ [][]byte) {
	if !c.s.cfg.clustered() {
		c.fail(notClustered)
		return
	}
	c.readonly = true
	c.ok()
}

// ASKING has no effect: no slot is ever between two nodes.
func cmdAsking(c *client, _ [][]byte) {
	if !c.s.cfg.clustered() {
		c.fail(notClustered)
		return
	}
	c.ok()
}

func cmdReadWrite(c *client, _ [][]byte) {
	if !c.s.cfg.clustered() {
		c.fail(notClustered)
		return
	}
	c.readonly = false
	c.ok()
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
