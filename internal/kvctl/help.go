package kvctl

import (
	"context"
	"flag"
	"fmt"
	"io"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/kvctl/console"
)

const helpFooter = `
On the machine of a host, give its directory with -dir, as the user of the
service or as root. From elsewhere, give addresses and a token.

An address is HOST:PORT, or the URL at which the service has its admin handler.
Give those of all hosts: some commands must run at the node that they name. The
token may also be in KVCTL_TOKEN. Without a token, kvctl derives one from the
cluster's HESSONITE_SECRET, which kvhost.Serve does not accept.

Examples:
  kvctl status -dir data
  export KVCTL_ADDR=127.0.0.1:8001,127.0.0.1:8002 KVCTL_TOKEN=$(cat token)
  kvctl status
  kvctl help failover

Exit status: 0 done, 1 failed or refused, 2 wrong arguments, 3 outcome unknown,
4 a key was not found, entries were left out, or records need Upgrade.
`

func helpCommand() console.Command {
	return console.Command{
		Name: "help", Args: "[COMMAND]", Max: 2, Summary: "explain a command, with examples",
		About: "Without a command, it lists them all.", Examples: "kvctl help voters add",
		Setup: console.NoFlags(showHelp),
	}
}

func showHelp(_ context.Context, c *console.Console, args []string) error {
	if len(args) > 0 {
		cmd, err := findCommand(args)
		if err != nil {
			return err
		}
		explain(c.Out, cmd)
		return nil
	}
	fmt.Fprint(c.Out, "Usage: kvctl COMMAND [ARGUMENTS] [FLAGS]\n")
	for _, s := range sections() {
		fmt.Fprintf(c.Out, "\n%s:\n", s.title)
		for _, cmd := range s.commands {
			helpRow(c.Out, cmd.Name+" "+cmd.Args, cmd.Summary)
		}
	}
	listFlags(c.Out, "Connection", connectionFlags())
	fmt.Fprint(c.Out, helpFooter)
	return nil
}

// explain prints the help of one command.
func explain(w io.Writer, cmd console.Command) {
	fmt.Fprintf(w, "%s\n\n%s%s.\n\n%s\n", cmd.Usage(),
		strings.ToUpper(cmd.Summary[:1]), cmd.Summary[1:], strings.TrimSpace(cmd.About))
	own, _ := console.Command{Asks: cmd.Asks, Setup: cmd.Setup}.Flags(&console.Console{})
	listFlags(w, "Flags", own)
	if cmd.Online {
		listFlags(w, "Connection", withoutFlagsOf(own, connectionFlags()))
	}
	examples := strings.ReplaceAll(strings.TrimSpace(cmd.Examples), "\n", "\n  ")
	fmt.Fprintf(w, "\nExamples:\n  %s\n", examples)
}

// withoutFlagsOf returns the flags of set to which a command's own flags give no other meaning.
func withoutFlagsOf(own, set *flag.FlagSet) *flag.FlagSet {
	rest := flag.NewFlagSet(set.Name(), flag.ContinueOnError)
	set.VisitAll(func(f *flag.Flag) {
		if own.Lookup(f.Name) == nil {
			rest.Var(f.Value, f.Name, f.Usage)
		}
	})
	return rest
}

func listFlags(w io.Writer, title string, set *flag.FlagSet) {
	var rows strings.Builder
	set.VisitAll(func(f *flag.Flag) {
		value, usage := flag.UnquoteUsage(f)
		if !slices.Contains([]string{"", "false", "0", "0s"}, f.DefValue) {
			usage += " (" + f.DefValue + ")"
		}
		helpRow(&rows, "-"+f.Name+" "+value, usage)
	})
	if rows.Len() > 0 {
		fmt.Fprintf(w, "\n%s:\n%s", title, &rows)
	}
}

// helpRow prints a term, and its meaning in a second column.
func helpRow(w io.Writer, term, meaning string) {
	const column = 27
	term = "  " + term
	meaning = console.Wrap(meaning, strings.Repeat(" ", column))
	if len(term) >= column {
		fmt.Fprint(w, term, "\n", meaning)
	} else {
		fmt.Fprint(w, term, meaning[len(term):])
	}
}

func versionCommand() console.Command {
	return console.Command{
		Name: "version", Summary: "show the version of kvctl",
		About: "Use the kvctl of the newest release in the cluster.", Examples: "kvctl version",
		Setup: console.NoFlags(func(_ context.Context, c *console.Console, _ []string) error {
			version := "(unknown)"
			if info, ok := debug.ReadBuildInfo(); ok {
				version = info.Main.Version + " " + info.GoVersion
			}
			_, err := fmt.Fprintln(c.Out, "kvctl", version)
			return err
		}),
	}
}
