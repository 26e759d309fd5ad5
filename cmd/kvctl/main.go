package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/hessonite/kv/kvhost"
)

const usage = `Usage: kvctl recover -dir DIR [-yes]

Brings a cluster back after a majority of its peers has lost its disks.
Run it for one stopped host that still has its disk.

  -dir DIR   the host's directory (kvhost.Options.Dir)
  -yes       do not ask
`

const warning = `The host in %q becomes the only voter of its cluster.
Writes that it had not received are lost. Peers that kept their old votes are
refused from then on. Go on only if a majority of the disks is gone for good,
and do this for no second host.
Type yes to go on: `

const recovered = `Recovered. Start this host and the other peers together.
If a peer has kept its old votes, first remove "raft" in its directory.
Keep "data" on every peer: it may hold later writes than this host.
Restart the hosts that only forward.
`

func main() { os.Exit(run(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }

// run carries out a command line, and returns the exit status.
func run(ctx context.Context, args []string, in io.Reader, out, errs io.Writer) int {
	dir, yes, err := parse(args)
	if errors.Is(err, flag.ErrHelp) {
		fmt.Fprint(out, usage)
		return 0
	} else if err != nil {
		fmt.Fprintf(errs, "kvctl: %v\n\n%s", err, usage)
		return 2
	}
	if !yes {
		fmt.Fprintf(errs, warning, dir)
		if line := bufio.NewScanner(in); !line.Scan() || strings.TrimSpace(line.Text()) != "yes" {
			fmt.Fprintln(errs, "kvctl: nothing was changed")
			return 1
		}
	}
	if err := kvhost.Recover(ctx, dir); err != nil {
		fmt.Fprintln(errs, "kvctl:", err)
		return 1
	}
	fmt.Fprint(out, recovered)
	return 0
}

func parse(args []string) (dir string, yes bool, err error) {
	if len(args) == 0 {
		return "", false, errors.New("no command")
	}
	switch args[0] {
	case "recover":
	case "help", "-h", "-help", "--help":
		return "", false, flag.ErrHelp
	default:
		return "", false, fmt.Errorf("unknown command %q", args[0])
	}
	flags := flag.NewFlagSet("recover", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&dir, "dir", "", "")
	flags.BoolVar(&yes, "yes", false, "")
	if err = flags.Parse(args[1:]); err == nil && (dir == "" || flags.NArg() > 0) {
		err = errors.New("recover takes one directory, after -dir")
	}
	return dir, yes, err
}
