package main

import (
	"context"
	"flag"
	"fmt"

	"github.com/hessonite/kv/kvhost"
)

const warning = `The host in %q becomes the only voter of its cluster.
Writes that it had not received are lost. Peers that kept their old votes are
refused from then on. Go on only if a majority of the disks is gone for good,
and do this for no second host.`

const recovered = `Recovered. Start this host and the other peers together.
If a peer has kept its old votes, first remove "raft" in its directory.
Keep "data" on every peer: it may hold later writes than this host.
Restart the hosts that only forward.
`

func recoverCommand() command {
	return command{
		name: "recover", args: "-dir DIR", max: -1, asks: true,
		summary:  "go on after a majority has lost its disks",
		about:    "Run it for one stopped host that still has its disk.",
		examples: "kvctl recover -dir /var/lib/store/kv",
		setup: func(f *flag.FlagSet) action {
			dir := f.String("dir", "", "the host's `DIR`")
			return func(ctx context.Context, c *console, args []string) error {
				if *dir == "" || len(args) > 0 {
					return usagef("recover takes one directory, after -dir")
				}
				if err := c.confirm(ctx, fmt.Sprintf(warning, *dir)); err != nil {
					return err
				}
				if err := kvhost.Recover(ctx, *dir); err != nil {
					return err
				}
				fmt.Fprint(c.out, recovered)
				return nil
			}
		},
	}
}
