package kvctl

import (
	"context"
	"flag"

	"github.com/hessonite/kv/kvhost"
)

func standaloneCommand() command {
	return command{
		name: "standalone", max: -1,
		summary: "make the last host's directory that of a standalone node",
		about: `Run it as the user of the service, while the host is stopped. The host must be
the only peer, and hold the only copy. Otherwise nothing changes. kv.Open then
takes DIR, without an ID or with that of the host.

The way back needs no command: kvhost.Open takes the directory as it is.`,
		examples: "kvctl standalone -dir /var/lib/orders",
		setup: func(f *flag.FlagSet) action {
			dir := f.String("dir", "", "the host's `DIR`")
			return func(ctx context.Context, c *console, args []string) error {
				if *dir == "" || len(args) > 0 {
					return usagef("standalone takes one directory, after -dir")
				}
				if err := kvhost.Standalone(ctx, *dir); err != nil {
					return err
				}
				printParagraphs(c.out, []string{*dir + " is the directory of a standalone node."})
				return nil
			}
		},
	}
}
