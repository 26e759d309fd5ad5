package kvctl

import (
	"context"
	"errors"
	"flag"
	"slices"
	"strings"
)

// section is a part of the list that help shows.
type section struct {
	title    string
	commands []command
}

// sections is the table from which kvctl parses, helps and completes. It begins with what an
// operator needs in an ordinary month, and ends with what a cluster of kvhost does by itself.
func sections() []section {
	return []section{
		{"Everyday commands", []command{
			statusCommand(), tablesCommand(),
			recordGetCommand(), recordEditCommand(), recordDeleteCommand(),
			queuesCommand(), listCommand(), retryCommand(),
			exportCommand(), backupCommand(), momentsCommand(), rewindCommand(),
		}},
		{"More on data", []command{
			recordListCommand(), dropIndexCommand(), importCommand(),
			getCommand(), setCommand(), deleteCommand(), scanCommand(), countCommand(),
			watchCommand(),
		}},
		{"More on jobs", append([]command{deadCommand(), showCommand()}, steeringCommands()...)},
		{"Backups and repairs", []command{
			verifyCommand(), restoreCommand(), keygenCommand(), recoverCommand(),
			standaloneCommand(),
		}},
		{"About kvctl", []command{helpCommand(), completionCommand(), versionCommand()}},
		{"Hosts of a cluster", []command{
			planCommand(), drainCommand(), undrainCommand(), pauseCommand(), resumeCommand(),
			copiesCommand(), spreadCommand(), levelCommand(),
			votersCommand(), addVoterCommand(), removeVoterCommand(),
		}},
		{"Manual steps in a cluster", []command{
			handoverCommand(), failoverCommand(),
			joinCommand(), replicateCommand(), detachCommand(), forgetCommand(), resetCommand(),
			assignCommand(), releaseCommand(), splitCommand(),
		}},
	}
}

func commands() (all []command) {
	for _, s := range sections() {
		all = append(all, s.commands...)
	}
	return all
}

// connectionFlags returns the flags that all online commands have.
func connectionFlags() *flag.FlagSet {
	f, _ := command{online: true, setup: noFlags(nil)}.flags(&console{})
	return f
}

// findCommand returns the command with the longest name that fits a command line.
func findCommand(args []string) (found command, err error) {
	if flags, _ := splitFlags(args, connectionFlags()); slices.ContainsFunc(flags, isTokenFlag) {
		return found, usagef("there is no -token, because other users can read a command line; " +
			"set KVCTL_TOKEN, or give -token-file")
	}
	for _, cmd := range commands() {
		f, _ := cmd.flags(&console{})
		_, words := splitFlags(args, f, connectionFlags())
		if _, ok := cmd.argsIn(words); ok && len(cmd.name) > len(found.name) {
			found = cmd
		}
	}
	flags, words := splitFlags(args, connectionFlags())
	switch {
	case found.name != "":
		return found, nil
	case len(words) > 0:
		return found, unknownCommand(args, words[0])
	case errors.Is(connectionFlags().Parse(flags), flag.ErrHelp):
		return helpCommand(), nil
	}
	return found, usagef("no command")
}

func isTokenFlag(arg string) bool {
	name, _, _ := strings.Cut(arg, "=")
	return name == "-token" || name == "--token"
}

// unknownCommand does not repeat a word that follows a flag. It may be a secret, meant for a flag
// that kvctl lacks.
func unknownCommand(args []string, word string) error {
	i := slices.Index(args, word)
	if i > 0 && strings.HasPrefix(args[i-1], "-") && !strings.Contains(args[i-1], "=") {
		return usagef("unknown command after %s, or that flag does not exist", args[i-1])
	}
	var next []string
	for _, cmd := range commands() {
		if second, ok := strings.CutPrefix(cmd.name, word+" "); ok {
			next = append(next, second)
		}
	}
	if next != nil {
		return usagef("%s must be followed by one of these: %s", word, strings.Join(next, ", "))
	}
	// These are the words of etcdctl and redis-cli.
	theirs := map[string]string{"put": "set", "del": "delete", "keys": "scan", "ls": "scan",
		"dbsize": "count", "ttl": "get -long", "monitor": "watch"}
	if ours := theirs[strings.ToLower(word)]; ours != "" {
		return usagef("unknown command %q; here it is `kvctl %s`", word, ours)
	}
	return usagef("unknown command %q", word)
}

// splitFlags takes the flags and their values out of a command line. Package flag would stop at the
// first other word.
func splitFlags(args []string, sets ...*flag.FlagSet) (flags, words []string) {
	for i := 0; i < len(args); i++ {
		arg := args[i]
		switch {
		case arg == "--":
			return flags, append(words, args[i+1:]...)
		case len(arg) < 2 || arg[0] != '-':
			words = append(words, arg)
		case valueName(arg, sets...) != "" && i+1 < len(args):
			i++
			flags = append(flags, arg, args[i])
		default:
			flags = append(flags, arg)
		}
	}
	return flags, words
}

// valueName returns what help calls the value that must follow arg, or "" if none must.
func valueName(arg string, sets ...*flag.FlagSet) string {
	for _, set := range sets {
		f := set.Lookup(strings.TrimLeft(arg, "-"))
		if f == nil || arg == f.Name {
			continue
		}
		if b, ok := f.Value.(interface{ IsBoolFlag() bool }); !ok || !b.IsBoolFlag() {
			name, _ := flag.UnquoteUsage(f)
			return name
		}
	}
	return ""
}

// execute parses the flags and checks the arguments of a command, and then runs it.
func execute(ctx context.Context, c *console, cmd command, line []string) error {
	f, act := cmd.flags(c)
	flags, words := splitFlags(line, f)
	args, _ := cmd.argsIn(words)
	err := f.Parse(flags)
	if errors.Is(err, flag.ErrHelp) {
		return showHelp(ctx, c, words)
	}
	if err != nil {
		return usagef("%w", err)
	}
	if err := dirKeysError(f); err != nil {
		return err
	}
	switch {
	case len(args) < cmd.min:
		return usagef("%s needs %s", cmd.name, cmd.args)
	case cmd.max >= 0 && len(args) > cmd.max:
		return usagef("%s does not expect %q", cmd.name, args[cmd.max])
	case slices.Contains(args, ""): // a variable of a script that was not set
		return usagef("an argument is empty")
	case c.timeLimit() < 0:
		return usagef("-timeout is negative")
	}
	if c.timeLimit() > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.timeLimit())
		defer cancel()
	}
	return act(ctx, c, args)
}
