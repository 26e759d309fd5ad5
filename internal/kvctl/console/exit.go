package console

import (
	"errors"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
)

// ExitStatus is the error of a command that has said all there is to say.
type ExitStatus int

func (s ExitStatus) Error() string { return fmt.Sprint("exit status ", int(s)) }

// ExitLacking is the status of a command on keys that has worked, but has not found a key, or has
// left entries out.
const ExitLacking ExitStatus = 4

// UsageError is a fault of the command line.
type UsageError struct{ error }

// Usagef returns a UsageError, for which kvctl shows the command's usage and exits with 2.
func Usagef(format string, args ...any) error { return UsageError{fmt.Errorf(format, args...)} }

// Exit prints the error of a command, and returns its exit status.
func (c *Console) Exit(cmd Command, err error) int {
	if err == nil {
		return 0
	}
	if status, ok := errors.AsType[ExitStatus](err); ok {
		return int(status)
	}
	c.Complain(err.Error())
	switch {
	case errors.As(err, new(UsageError)) && cmd.Name == "":
		fmt.Fprintln(c.Errs, "`kvctl help` lists the commands.")
		return 2
	case errors.As(err, new(UsageError)):
		fmt.Fprintf(c.Errs, "%s\n`kvctl help %s` has examples.\n", cmd.Usage(), cmd.Name)
		return 2
	case errors.Is(err, kv.ErrEncryptionKey):
		fmt.Fprintf(c.Errs, "Give the directory's key with -%s FILE.\n", DirKeyFlag)
	case admin.KindOf(err) == admin.Unknown:
		where := "`kvctl status`"
		if cmd.OnKeys {
			where = "the keys"
		}
		fmt.Fprint(c.Errs, Wrap("THE OUTCOME IS UNKNOWN: it may have happened, or may still "+
			"happen. Look at "+where+" before you repeat it.", ""))
		return 3
	}
	return 1
}
