package kvctl

import (
	"context"
	"errors"
	"flag"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/kvctl/backup"
	"github.com/hessonite/kv/internal/kvctl/cluster"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/kvctl/jobs"
	"github.com/hessonite/kv/internal/kvctl/load"
	"github.com/hessonite/kv/internal/kvctl/sqlcmd"
)

// section is a part of the list that help shows.
type section struct {
	title    string
	commands []console.Command
}

// sections is the table from which kvctl parses, helps and completes. It begins with what an
// operator needs in an ordinary month, and ends with what a cluster of kvhost does by itself.
func sections() []section {
	return []section{
		{"Everyday commands", []console.Command{
			cluster.StatusCommand(), sqlcmd.Command(),
			data.RecordGetCommand(), data.RecordEditCommand(), data.RecordDeleteCommand(),
			jobs.QueuesCommand(), jobs.ListCommand(), jobs.RetryCommand(),
			data.ExportCommand(), backup.BackupCommand(), backup.MomentsCommand(),
			load.RewindCommand(),
		}},
		{"More on data", []console.Command{
			data.TablesCommand(), data.RecordListCommand(), data.DropIndexCommand(),
			load.ImportCommand(),
			data.GetCommand(), data.SetCommand(), data.DeleteCommand(), data.ScanCommand(),
			data.CountCommand(), data.WatchCommand(),
		}},
		{"Migrations", data.MigrationCommands()},
		{"More on jobs", append([]console.Command{jobs.DeadCommand(), jobs.ShowCommand(),
			jobs.SchedulesCommand()}, jobs.SteeringCommands()...)},
		{"Backups and repairs", []console.Command{
			backup.VerifyCommand(), backup.RestoreCommand(), backup.KeygenCommand(),
			backup.RepairCommand(), backup.RecoverCommand(), backup.StandaloneCommand(),
		}},
		{"About kvctl", []console.Command{helpCommand(), completionCommand(), versionCommand()}},
		{"Hosts of a cluster", []console.Command{
			cluster.PlanCommand(), cluster.DrainCommand(), cluster.UndrainCommand(),
			cluster.PauseCommand(), cluster.ResumeCommand(),
			cluster.CopiesCommand(), cluster.SpreadCommand(), cluster.LevelCommand(),
			cluster.VotersCommand(), cluster.AddVoterCommand(), cluster.RemoveVoterCommand(),
		}},
		{"Manual steps in a cluster", []console.Command{
			cluster.HandoverCommand(), cluster.FailoverCommand(),
			cluster.JoinCommand(), cluster.ReplicateCommand(), cluster.DetachCommand(),
			cluster.ForgetCommand(), cluster.ResetCommand(),
			cluster.AssignCommand(), cluster.ReleaseCommand(), cluster.SplitCommand(),
		}},
	}
}

func commands() (all []console.Command) {
	for _, s := range sections() {
		all = append(all, s.commands...)
	}
	return all
}

// connectionFlags returns the flags that all online commands have.
func connectionFlags() *flag.FlagSet {
	f, _ := console.Command{Online: true, Setup: console.NoFlags(nil)}.Flags(&console.Console{})
	return f
}

// findCommand returns the command with the longest name that fits a command line.
func findCommand(args []string) (found console.Command, err error) {
	if flags, _ := splitFlags(args, connectionFlags()); slices.ContainsFunc(flags, isTokenFlag) {
		return found, console.Usagef("there is no -token, because other users can read a command " +
			"line; set KVCTL_TOKEN, or give -token-file")
	}
	for _, cmd := range commands() {
		f, _ := cmd.Flags(&console.Console{})
		_, words := splitFlags(args, f, connectionFlags())
		if _, ok := cmd.ArgsIn(words); ok && len(cmd.Name) > len(found.Name) {
			found = cmd
		}
	}
	flags, words := splitFlags(args, connectionFlags())
	switch {
	case found.Name != "":
		return found, nil
	case len(words) > 0:
		return found, unknownCommand(args, words[0])
	case errors.Is(connectionFlags().Parse(flags), flag.ErrHelp):
		return helpCommand(), nil
	}
	return found, console.Usagef("no command")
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
		return console.Usagef("unknown command after %s, or that flag does not exist", args[i-1])
	}
	var next []string
	for _, cmd := range commands() {
		if second, ok := strings.CutPrefix(cmd.Name, word+" "); ok {
			next = append(next, second)
		}
	}
	if next != nil {
		return console.Usagef("%s must be followed by one of these: %s", word,
			strings.Join(next, ", "))
	}
	// These are the words of etcdctl and redis-cli.
	theirs := map[string]string{"put": "set", "del": "delete", "keys": "scan", "ls": "scan",
		"dbsize": "count", "ttl": "get -long", "monitor": "watch"}
	if ours := theirs[strings.ToLower(word)]; ours != "" {
		return console.Usagef("unknown command %q; here it is `kvctl %s`", word, ours)
	}
	return console.Usagef("unknown command %q", word)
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
func execute(ctx context.Context, c *console.Console, cmd console.Command, line []string) error {
	f, act := cmd.Flags(c)
	flags, words := splitFlags(line, f)
	args, _ := cmd.ArgsIn(words)
	err := f.Parse(flags)
	if errors.Is(err, flag.ErrHelp) {
		return showHelp(ctx, c, words)
	}
	if err != nil {
		return console.Usagef("%w", err)
	}
	if err := console.DirKeysError(f); err != nil {
		return err
	}
	switch {
	case len(args) < cmd.Min:
		return console.Usagef("%s needs %s", cmd.Name, cmd.Args)
	case cmd.Max >= 0 && len(args) > cmd.Max:
		return console.Usagef("%s does not expect %q", cmd.Name, args[cmd.Max])
	case slices.Contains(args, ""): // a variable of a script that was not set
		return console.Usagef("an argument is empty")
	case c.TimeLimit() < 0:
		return console.Usagef("-timeout is negative")
	}
	if c.TimeLimit() > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.TimeLimit())
		defer cancel()
	}
	return act(ctx, c, args)
}
