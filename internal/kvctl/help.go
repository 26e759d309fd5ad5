package kvctl

import (
	"context"
	"flag"
	"fmt"
	"io"
	"runtime/debug"
	"slices"
	"strings"
)

const helpFooter = `
An address is HOST:PORT, or the URL at which the service has its admin handler.
Give those of all hosts: some commands must run at the node that they name. The
token may also be in KVCTL_TOKEN. Without a token, kvctl derives one from the
cluster's HESSONITE_SECRET, which kvhost.Serve does not accept.

Examples:
  export KVCTL_ADDR=127.0.0.1:8001,127.0.0.1:8002 KVCTL_TOKEN=$(cat token)
  kvctl status
  kvctl help failover

Exit status: 0 done, 1 failed or refused, 2 wrong arguments, 3 outcome unknown,
4 a key was not found, entries were left out, or records need Upgrade.
`

func helpCommand() command {
	return command{
		name: "help", args: "[COMMAND]", max: 2, summary: "explain a command, with examples",
		about: "Without a command, it lists them all.", examples: "kvctl help voters add",
		setup: noFlags(showHelp),
	}
}

func showHelp(_ context.Context, c *console, args []string) error {
	if len(args) > 0 {
		cmd, err := findCommand(args)
		if err != nil {
			return err
		}
		explain(c.out, cmd)
		return nil
	}
	fmt.Fprint(c.out, "Usage: kvctl COMMAND [ARGUMENTS] [FLAGS]\n")
	for _, s := range sections() {
		fmt.Fprintf(c.out, "\n%s:\n", s.title)
		for _, cmd := range s.commands {
			helpRow(c.out, cmd.name+" "+cmd.args, cmd.summary)
		}
	}
	listFlags(c.out, "Connection", connectionFlags())
	fmt.Fprint(c.out, helpFooter)
	return nil
}

// explain prints the help of one command.
func explain(w io.Writer, cmd command) {
	fmt.Fprintf(w, "%s\n\n%s%s.\n\n%s\n", cmd.usage(),
		strings.ToUpper(cmd.summary[:1]), cmd.summary[1:], strings.TrimSpace(cmd.about))
	own, _ := command{asks: cmd.asks, setup: cmd.setup}.flags(&console{})
	listFlags(w, "Flags", own)
	if cmd.online {
		listFlags(w, "Connection", connectionFlags())
	}
	examples := strings.ReplaceAll(strings.TrimSpace(cmd.examples), "\n", "\n  ")
	fmt.Fprintf(w, "\nExamples:\n  %s\n", examples)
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
	meaning = wrap(meaning, strings.Repeat(" ", column))
	if len(term) >= column {
		fmt.Fprint(w, term, "\n", meaning)
	} else {
		fmt.Fprint(w, term, meaning[len(term):])
	}
}

func versionCommand() command {
	return command{
		name: "version", summary: "show the version of kvctl",
		about: "Use the kvctl of the newest release in the cluster.", examples: "kvctl version",
		setup: noFlags(func(_ context.Context, c *console, _ []string) error {
			version := "(unknown)"
			if info, ok := debug.ReadBuildInfo(); ok {
				version = info.Main.Version + " " + info.GoVersion
			}
			_, err := fmt.Fprintln(c.out, "kvctl", version)
			return err
		}),
	}
}
