package kvctl

import (
	"errors"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
)

// exitStatus is the error of a command that has said all there is to say.
type exitStatus int

func (s exitStatus) Error() string { return fmt.Sprint("exit status ", int(s)) }

// exitLacking is the status of a command on keys that has worked, but has not found a key, or has
// left entries out.
const exitLacking exitStatus = 4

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
