package kvctl

import (
	"context"
	"errors"
	"flag"
	"io"
	"slices"
	"strings"
)

// command is what kvctl knows of one command: how to parse it, explain it and run it.
type command struct {
	name     string // one word or two
	args     string // as help shows them; completion offers those of the form "a|b"
	summary  string
	about    string
	examples string
	min, max int  // arguments; a negative max allows any number
	online   bool // it has the flags of a connection
	asks     bool // it has -yes
	files    bool // its arguments are files
	onKeys   bool // it writes keys, so the status does not tell its outcome
	// setup defines the command's own flags, and does nothing else.
	setup func(*flag.FlagSet) action
}

// action runs a command, with the words that follow its name.
type action func(ctx context.Context, c *console, args []string) error

// noFlags returns the setup of a command without flags.
func noFlags(a action) func(*flag.FlagSet) action { return func(*flag.FlagSet) action { return a } }

// flags returns all flags of the command. The common ones are stored in c.
func (cmd command) flags(c *console) (*flag.FlagSet, action) {
	f := flag.NewFlagSet(cmd.name, flag.ContinueOnError)
	f.SetOutput(io.Discard)
	if cmd.online {
		c.access.define(f)
	}
	if cmd.asks {
		f.BoolVar(&c.yes, "yes", false, "do not ask")
	}
	return f, cmd.setup(f)
}

// argsIn returns the words after the command's name, if they begin with that.
func (cmd command) argsIn(words []string) ([]string, bool) {
	name := strings.Fields(cmd.name)
	if len(words) < len(name) || !slices.Equal(words[:len(name)], name) {
		return nil, false
	}
	return words[len(name):], true
}

// usage returns the line that shows the command's arguments.
func (cmd command) usage() string {
	return strings.TrimSpace("Usage: kvctl " + cmd.name + " " + cmd.args)
}

// nonEmpty returns the function of a flag that refuses an empty value.
func nonEmpty(into *string) func(string) error {
	return func(s string) error {
		*into = s
		if s == "" {
			return errors.New("it is empty")
		}
		return nil
	}
}

// appendTo returns the function of a flag that may be repeated.
func appendTo(list *[]string) func(string) error {
	return func(arg string) error {
		*list = append(*list, arg)
		return nonEmpty(new(string))(arg)
	}
}
