package console

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/hessonite/kv/kvarchive"
)

// Console is the world of one command. Results go to Out, and all else to Errs.
type Console struct {
	In        io.Reader
	Out, Errs io.Writer
	Getenv    func(string) string
	Dial      func(ctx context.Context, network, addr string) (net.Conn, error) // nil: TCP
	// Buckets is nil in a kvctl without an S3 client.
	Buckets func(address string) (kvarchive.Store, error)

	access  access
	yes     bool
	answers *bufio.Scanner // of In
	// inputTaken says that In carries data, and so no answers.
	inputTaken bool
}

// IsTerminal reports whether w is a terminal, and not a file, a pipe or the null device.
func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

var errDeclined = errors.New("nothing was changed; to go on, type yes or give -yes")

// Confirm explains what will happen, and returns nil if the operator agrees.
func (c *Console) Confirm(ctx context.Context, paragraphs ...string) error {
	PrintParagraphs(c.Errs, paragraphs)
	if c.yes {
		return nil
	}
	if c.inputTaken {
		return errors.New("nothing was changed; the input carries data, so give -yes to go on")
	}
	if c.answers == nil {
		c.answers = bufio.NewScanner(c.In)
	}
	fmt.Fprint(c.Errs, "Type yes to go on: ")
	defer fmt.Fprintln(c.Errs)
	agreed := make(chan bool, 1)
	// Nothing interrupts a read of a terminal. If ctx ends first, the process ends, and the read.
	go func() { agreed <- c.answers.Scan() && strings.TrimSpace(c.answers.Text()) == "yes" }()
	select {
	case yes := <-agreed:
		if yes {
			return nil
		}
	case <-ctx.Done():
	}
	return errDeclined
}

// Complain prints a message. It indents further lines, so that none passes for a message.
func (c *Console) Complain(message string) {
	lead := "kvctl: "
	for line := range strings.SplitSeq(message, "\n") {
		fmt.Fprintln(c.Errs, lead+Escape(line))
		lead = "  "
	}
}

// Progress returns a function that prints, every few seconds, how many bytes were read. total may
// be zero.
func (c *Console) Progress(what string, total int64) func(read int64) {
	due := EveryFewSeconds()
	return func(read int64) {
		if !due() {
			return
		}
		if total > 0 {
			fmt.Fprintf(c.Errs, "%s: %s of %s\n", what, FormatSize(read), FormatSize(total))
		} else {
			fmt.Fprintf(c.Errs, "%s: %s\n", what, FormatSize(read))
		}
	}
}

// EveryFewSeconds returns a function that says when to print progress.
func EveryFewSeconds() (due func() bool) {
	last := time.Now()
	return func() bool {
		if time.Since(last) < 5*time.Second {
			return false
		}
		last = time.Now()
		return true
	}
}
