package backup

import (
	"context"
	"flag"

	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/kvhost"
)

func StandaloneCommand() console.Command {
	return console.Command{
		Name: "standalone", Max: -1,
		Summary: "make the last host's directory that of a standalone node",
		About: `Run it as the user of the service, while the host is stopped. The host must be
the only peer, and hold the only copy. Otherwise nothing changes. kv.Open then
takes DIR, without an ID or with that of the host.

The way back needs no command: kvhost.Open takes the directory as it is.`,
		Examples: "kvctl standalone -dir /var/lib/orders",
		Setup: func(f *flag.FlagSet) console.Action {
			dir := f.String("dir", "", "the host's `DIR`")
			return func(ctx context.Context, c *console.Console, args []string) error {
				if *dir == "" || len(args) > 0 {
					return console.Usagef("standalone takes one directory, after -dir")
				}
				if err := kvhost.Standalone(ctx, *dir); err != nil {
					return err
				}
				console.PrintParagraphs(c.Out,
					[]string{*dir + " is the directory of a standalone node."})
				return nil
			}
		},
	}
}
