package main

import (
	"bytes"
	"slices"
	"strings"

	"github.com/hessonite/kv/examples/redisserver/internal/glob"
)

// command is one entry of the table that commands are found, checked and described by.
type command struct {
	name    string
	arity   int  // of words, the name included; negative: at least so many
	first   int  // index of the first key; 0: it has none
	last    int  // of the last; negative: from the end
	step    int  // between keys
	anybody bool // needs no password
	slow    bool // may take longer than -timeout; it bounds itself, or ends with the server
	flags   string
	group   string
	since   string
	summary string
	write   bool // it may change keys
	inMulti inMulti
	subs    subcommands
	run     func(c *client, args [][]byte)
}

func (c *command) min() int {
	if c.arity < 0 {
		return -c.arity
	}
	return c.arity
}

// keys are the keys among the words of the command.
func (c *command) keys(args [][]byte) [][]byte {
	if c.first == 0 {
		return nil
	}
	last := c.last
	if last < 0 {
		last += len(args)
	}
	if c.step == 1 {
		return args[c.first : last+1]
	}
	var keys [][]byte
	for i := c.first; i <= last; i += c.step {
		keys = append(keys, args[i])
	}
	return keys
}

// commands are all commands by name; names are theirs in order.
var (
	commands = map[string]*command{}
	names    []string
)

func init() {
	for _, c := range slices.Concat(connectionCommands, stringCommands, keyCommands, serverCommands,
		replicationCommands, transactionCommands) {
		c.write = c.write || strings.Contains(c.flags, "write")
		commands[c.name] = &c
		names = append(names, c.name)
	}
	slices.Sort(names)
}

var commandCommands = subcommands{
	"count":   {0, 0, func(c *client, _ [][]byte) { c.Int(int64(len(names))) }, ""},
	"list":    {0, -1, commandList, "[FILTERBY (MODULE <name>|ACLCAT <category>|PATTERN <glob>)]"},
	"docs":    {0, -1, commandDocs, "<name> [<name> ...]"},
	"info":    {0, -1, commandInfo, "[<name> ...]"},
	"getkeys": {2, -1, (*client).getKeys, "<command> <arg> [<arg> ...]"},
}

func cmdCommand(c *client, args [][]byte) {
	if len(args) == 1 {
		commandInfo(c, nil)
		return
	}
	commandCommands.run(c, args)
}

func commandInfo(c *client, args [][]byte) {
	asked := named(args)
	c.Array(len(asked))
	for _, n := range asked {
		if cmd := commands[n]; cmd != nil {
			c.describe(cmd)
		} else {
			c.Null()
		}
	}
}

func commandList(c *client, args [][]byte) {
	if len(args) == 0 {
		c.Bulks(names...)
		return
	}
	if len(args) != 3 || keyword(args[0]) != "filterby" ||
		!slices.Contains([]string{"module", "aclcat", "pattern"}, keyword(args[1])) {
		c.Fail(syntaxError)
		return
	}
	var found []string
	by, want := keyword(args[1]), bytes.ToLower(args[2])
	for _, n := range names {
		if by == "pattern" && glob.Match(want, []byte(n)) ||
			by == "aclcat" && slices.Contains(commands[n].categories(), keyword(want)) {
			found = append(found, n)
		}
	}
	c.Bulks(found...)
}

// named are the names in the words, all commands if there are none.
func named(words [][]byte) (out []string) {
	if len(words) == 0 {
		return names
	}
	for _, w := range words {
		out = append(out, strings.ToLower(string(w)))
	}
	return out
}

func (c *client) describe(cmd *command) {
	flags := strings.Fields(cmd.flags)
	c.Array(10)
	c.Bulk(cmd.name)
	c.Int(int64(cmd.arity))
	c.Set(len(flags))
	for _, f := range flags {
		c.Simple(f)
	}
	c.Int(int64(cmd.first))
	c.Int(int64(cmd.last))
	c.Int(int64(cmd.step))
	categories := cmd.categories()
	c.Set(len(categories))
	for _, name := range categories {
		c.Simple("@" + name)
	}
	c.Set(0) // tips
	c.Set(0) // key specifications
	c.Set(0) // subcommands
}

// categories returns those of Redis' access lists that follow from the group and the flags.
func (c *command) categories() (all []string) {
	for _, word := range append(strings.Fields(c.flags), c.group) {
		switch word {
		case "write", "fast", "admin", "blocking", "string", "connection":
			all = append(all, word)
		case "readonly":
			all = append(all, "read")
		case "generic":
			all = append(all, "keyspace")
		case "transactions":
			all = append(all, "transaction")
		}
	}
	if !slices.Contains(all, "fast") {
		all = append(all, "slow")
	}
	return all
}

// COMMAND DOCS needs names. If redis-cli gets the whole list, it drops its own help and its hints,
// which are better.
func commandDocs(c *client, args [][]byte) {
	if len(args) == 0 {
		c.Fail("ERR name the commands; COMMAND LIST shows them")
		return
	}
	asked := slices.DeleteFunc(named(args), func(n string) bool { return commands[n] == nil })
	c.Map(len(asked))
	for _, n := range asked {
		cmd := commands[n]
		c.Bulk(n)
		c.Map(3)
		c.Pair("summary", cmd.summary)
		c.Pair("since", cmd.since)
		c.Pair("group", cmd.group)
	}
}

func (c *client) getKeys(args [][]byte) {
	cmd := c.find(args[0])
	switch {
	case cmd == nil:
		c.Fail("ERR Invalid command specified")
	case len(args) < cmd.min() || cmd.arity > 0 && len(args) != cmd.arity:
		c.Fail("ERR Invalid number of arguments specified for command")
	case cmd.first == 0:
		c.Fail("ERR The command has no key arguments")
	default:
		c.Values(cmd.keys(args))
	}
}

// wrongNumber is the answer to too few or too many words.
func wrongNumber(name string) string {
	return "ERR wrong number of arguments for '" + name + "' command"
}

func (c *client) wrongNumber(name string) { c.Fail(wrongNumber(name)) }
