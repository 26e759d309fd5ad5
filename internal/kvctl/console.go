package kvctl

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

// console is the world of one command. Results go to out, and all else to errs.
type console struct {
	in        io.Reader
	out, errs io.Writer
	getenv    func(string) string
	dial      func(ctx context.Context, network, addr string) (net.Conn, error) // nil: TCP
	// buckets is nil in a kvctl without an S3 client.
	buckets func(address string) (kvarchive.Store, error)

	access  access
	yes     bool
	answers *bufio.Scanner // of in
	// inputTaken says that in carries data, and so no answers.
	inputTaken bool
}

// isTerminal reports whether w is a terminal, and not a file, a pipe or the null device.
func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

var errDeclined = errors.New("nothing was changed; to go on, type yes or give -yes")

// confirm explains what will happen, and returns nil if the operator agrees.
func (c *console) confirm(ctx context.Context, paragraphs ...string) error {
	printParagraphs(c.errs, paragraphs)
	if c.yes {
		return nil
	}
	if c.inputTaken {
		return errors.New("nothing was changed; the input carries data, so give -yes to go on")
	}
	if c.answers == nil {
		c.answers = bufio.NewScanner(c.in)
	}
	fmt.Fprint(c.errs, "Type yes to go on: ")
	defer fmt.Fprintln(c.errs)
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

// complain prints a message. It indents further lines, so that none passes for a message.
func (c *console) complain(message string) {
	lead := "kvctl: "
	for line := range strings.SplitSeq(message, "\n") {
		fmt.Fprintln(c.errs, lead+escape(line))
		lead = "  "
	}
}

// progress returns a function that prints, every few seconds, how many bytes were read. total may
// be zero.
func (c *console) progress(what string, total int64) func(read int64) {
	due := everyFewSeconds()
	return func(read int64) {
		if !due() {
			return
		}
		if total > 0 {
			fmt.Fprintf(c.errs, "%s: %s of %s\n", what, formatSize(read), formatSize(total))
		} else {
			fmt.Fprintf(c.errs, "%s: %s\n", what, formatSize(read))
		}
	}
}

// everyFewSeconds returns a function that says when to print progress.
func everyFewSeconds() (due func() bool) {
	last := time.Now()
	return func() bool {
		if time.Since(last) < 5*time.Second {
			return false
		}
		last = time.Now()
		return true
	}
}
