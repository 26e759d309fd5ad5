package kvctl

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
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
	c := &console{in: os.Stdin, out: os.Stdout, errs: os.Stderr, getenv: os.Getenv,
		buckets: buckets}
	os.Exit(runLine(ctx, c, os.Args[1:]))
}

// runLine carries out a command line, and returns the exit status.
func runLine(ctx context.Context, c *console, args []string) int {
	if len(args) > 0 && args[0] == completeWord {
		for _, word := range complete(args[1:]) {
			fmt.Fprintln(c.out, word)
		}
		return 0
	}
	cmd, err := findCommand(args)
	if err != nil {
		return c.exit(cmd, err)
	}
	return c.exit(cmd, execute(ctx, c, cmd, args))
}

// exitStatus is the error of a command that has said all there is to say.
type exitStatus int

func (s exitStatus) Error() string { return fmt.Sprint("exit status ", int(s)) }

// usageError is a fault of the command line.
type usageError struct{ error }

// usagef returns a usageError, for which kvctl shows the command's usage and exits with 2.
func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// exit prints the error of a command, and returns its exit status.
func (c *console) exit(cmd command, err error) int {
	if err == nil {
		return 0
	}
	if status, ok := errors.AsType[exitStatus](err); ok {
		return int(status)
	}
	c.complain(err.Error())
	switch {
	case errors.As(err, new(usageError)) && cmd.name == "":
		fmt.Fprintln(c.errs, "`kvctl help` lists the commands.")
		return 2
	case errors.As(err, new(usageError)):
		fmt.Fprintf(c.errs, "%s\n`kvctl help %s` has examples.\n", cmd.usage(), cmd.name)
		return 2
	case errors.Is(err, kv.ErrEncryptionKey):
		fmt.Fprintf(c.errs, "Give the directory's key with -%s FILE.\n", dirKeyFlag)
	case admin.KindOf(err) == admin.Unknown:
		where := "`kvctl status`"
		if cmd.onKeys {
			where = "the keys"
		}
		fmt.Fprint(c.errs, wrap("THE OUTCOME IS UNKNOWN: it may have happened, or may still "+
			"happen. Look at "+where+" before you repeat it.", ""))
		return 3
	}
	return 1
}

// complain prints a message. It indents further lines, so that none passes for a message.
func (c *console) complain(message string) {
	lead := "kvctl: "
	for line := range strings.SplitSeq(message, "\n") {
		fmt.Fprintln(c.errs, lead+escape(line))
		lead = "  "
	}
}
