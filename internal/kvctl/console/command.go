package console

import (
	"context"
	"errors"
	"flag"
	"io"
	"slices"
	"strings"
)

// Command is what kvctl knows of one command: how to parse it, explain it and run it.
type Command struct {
	Name     string // one word or two
	Args     string // as help shows them; completion offers those of the form "a|b"
	Summary  string
	About    string
	Examples string
	Min, Max int  // arguments; a negative Max allows any number
	Online   bool // it has the flags of a connection
	Asks     bool // it has -yes
	Files    bool // its arguments are files
	OnKeys   bool // it writes keys, so the status does not tell its outcome
	// Setup defines the command's own flags, and does nothing else.
	Setup func(*flag.FlagSet) Action
}

// Action runs a command, with the words that follow its name.
type Action func(ctx context.Context, c *Console, args []string) error

// NoFlags returns the setup of a command without flags.
func NoFlags(a Action) func(*flag.FlagSet) Action { return func(*flag.FlagSet) Action { return a } }

// Flags returns all flags of the command. The common ones are stored in c.
func (cmd Command) Flags(c *Console) (*flag.FlagSet, Action) {
	f := flag.NewFlagSet(cmd.Name, flag.ContinueOnError)
	f.SetOutput(io.Discard)
	action := cmd.Setup(f)
	if cmd.Online {
		c.access.define(f)
	}
	if cmd.Asks {
		f.BoolVar(&c.yes, "yes", false, "do not ask")
	}
	return f, action
}

// ArgsIn returns the words after the command's name, if they begin with that.
func (cmd Command) ArgsIn(words []string) ([]string, bool) {
	name := strings.Fields(cmd.Name)
	if len(words) < len(name) || !slices.Equal(words[:len(name)], name) {
		return nil, false
	}
	return words[len(name):], true
}

// Usage returns the line that shows the command's arguments.
func (cmd Command) Usage() string {
	return strings.TrimSpace("Usage: kvctl " + cmd.Name + " " + cmd.Args)
}

// NonEmpty returns the function of a flag that refuses an empty value.
func NonEmpty(into *string) func(string) error {
	return func(s string) error {
		*into = s
		if s == "" {
			return errors.New("it is empty")
		}
		return nil
	}
}

// AppendTo returns the function of a flag that may be repeated.
func AppendTo(list *[]string) func(string) error {
	return func(arg string) error {
		*list = append(*list, arg)
		return NonEmpty(new(string))(arg)
	}
}
