package kvctl

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"

	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/kvarchive"
)

// memoryLimit lets kvctl run in a container of 256 MiB. Without a limit, Go collects only when the
// heap has doubled.
const memoryLimit = 160 << 20

// Main carries out the command line of the process, and exits. buckets may be nil.
func Main(buckets Buckets) {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(memoryLimit)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	c := &console.Console{In: os.Stdin, Out: os.Stdout, Errs: os.Stderr, Getenv: os.Getenv,
		Buckets: buckets}
	os.Exit(runLine(ctx, c, os.Args[1:]))
}

// runLine carries out a command line, and returns the exit status.
func runLine(ctx context.Context, c *console.Console, args []string) int {
	if len(args) > 0 && args[0] == completeWord {
		for _, word := range complete(args[1:]) {
			fmt.Fprintln(c.Out, word)
		}
		return 0
	}
	cmd, err := findCommand(args)
	if err != nil {
		return c.Exit(cmd, err)
	}
	return c.Exit(cmd, execute(ctx, c, cmd, args))
}

// Buckets opens the archive at an address such as s3://backups/shop. The root module has no S3
// client, so only the kvctl of the module contrib/s3archive has this function.
type Buckets func(address string) (kvarchive.Store, error)

// ReadDirKeys returns the keys in a file of -encryption-key-file, which are at least one. Its error
// does not repeat the name, because that may be the key itself.
func ReadDirKeys(name string) ([][]byte, error) { return console.ReadDirKeys(name) }
