package kvctl

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/hessonite/kv/kvarchive"
)

// columns is the width for which kvctl wraps its text.
const columns = 80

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

// printParagraphs wraps all paragraphs but the indented ones, which are tables and commands.
func printParagraphs(w io.Writer, paragraphs []string) {
	for _, p := range paragraphs {
		if strings.HasPrefix(p, " ") {
			fmt.Fprintln(w, escape(p))
		} else {
			fmt.Fprint(w, wrap(p, ""))
		}
	}
}

// escape escapes the characters that a terminal would obey or hide.
func escape(s string) string {
	var b strings.Builder
	for _, r := range s {
		if unicode.IsPrint(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return b.String()
}

// wrap returns a paragraph as plain lines that fit a terminal. A command in backquotes stays on one
// line, so that it can be copied.
func wrap(s, indent string) string {
	var b strings.Builder
	line := indent
	for words := strings.Fields(s); len(words) > 0; {
		n := wordsOnOneLine(words)
		word := escape(strings.Join(words[:n], " "))
		words = words[n:]
		switch {
		case line == indent:
			line += word
		case utf8.RuneCountInString(line+word) < columns:
			line += " " + word
		default:
			b.WriteString(line + "\n")
			line = indent + word
		}
	}
	return b.String() + line + "\n"
}

// wordsOnOneLine returns how many of the first words belong on one line.
func wordsOnOneLine(words []string) int {
	if words[0] == "`kvctl" {
		for i, word := range words[1:] {
			if strings.Contains(word, "`") {
				return i + 2
			}
		}
	}
	return 1
}
