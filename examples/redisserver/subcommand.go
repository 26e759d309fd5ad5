package main

import (
	"maps"
	"slices"
	"strings"

	"github.com/hessonite/kv/examples/redisserver/internal/resp"
)

// subcommand is the second word of a command such as CLIENT.
type subcommand struct {
	min, max int                            // of the words behind it; -1: any number
	run      func(c *client, args [][]byte) // gets those words
	usage    string                         // of those words, for HELP
}

type subcommands map[string]subcommand

// keyword returns a word in lower case. It cuts off what is longer than any keyword.
func keyword(word []byte) string { return strings.ToLower(string(word[:min(len(word), 32)])) }

// check returns what is wrong with the subcommand, or with its number of words.
func (all subcommands) check(args [][]byte) (fault string) {
	if len(args) == 1 {
		return ""
	}
	name, n := keyword(args[1]), len(args)-2
	switch sub, ok := all[name]; {
	case !ok && name != "help":
		return "ERR unknown subcommand '" + resp.Clean(args[1][:min(len(args[1]), 128)]) +
			"'. Try " +
			strings.ToUpper(string(args[0])) + " HELP."
	case n < sub.min || sub.max >= 0 && n > sub.max:
		return wrongNumber(keyword(args[0]) + "|" + name)
	}
	return ""
}

// run runs a subcommand that has passed check.
func (all subcommands) run(c *client, args [][]byte) {
	if sub, ok := all[keyword(args[1])]; ok {
		sub.run(c, args[2:])
		return
	}
	c.Array(len(all) + 2)
	c.Simple(strings.ToUpper(string(args[0])) +
		" <subcommand> [<arg> [value] [opt] ...]. Subcommands are:")
	for _, name := range slices.Sorted(maps.Keys(all)) {
		c.Simple(strings.TrimSpace(strings.ToUpper(name) + " " + all[name].usage))
	}
	c.Simple("HELP")
}
