package data

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/kvctl/console"
)

// Omissions is the account of what a command has left out. Its zero value is empty.
type Omissions struct {
	Causes []*cause
	lacks  []string // what is missing, beside entries
}

// cause is why some entries were left out.
type cause struct {
	why      string
	count    int
	examples []string
}

const maxExamples, maxCauses = 3, 100

// Lacks notes something that is missing, and is no entry.
func (o *Omissions) Lacks(what string) {
	if len(o.lacks) < maxCauses {
		o.lacks = append(o.lacks, what)
	}
}

// LeaveOut counts an entry under its cause, and keeps the first keys as examples.
func (o *Omissions) LeaveOut(key []byte, why string) {
	i := slices.IndexFunc(o.Causes, func(c *cause) bool { return c.why == why })
	if i < 0 && len(o.Causes) > maxCauses {
		i = maxCauses
		o.Causes[i].why = "other causes"
	} else if i < 0 {
		i = len(o.Causes)
		o.Causes = append(o.Causes, &cause{why: why})
	}
	c := o.Causes[i]
	c.count++
	if c.count <= maxExamples {
		c.examples = append(c.examples, Notation{}.Brief(key))
	}
}

// Print prints each cause after the word for its fate, and reports whether anything was
// left out or is lacking.
func (o *Omissions) Print(w io.Writer, fate string) bool {
	for _, c := range o.Causes {
		if c.count > maxExamples {
			c.examples = append(c.examples, "…")
		}
		fmt.Fprintf(w, "%s: %d, because %s\n  %s\n", fate, c.count, console.Escape(c.why),
			strings.Join(c.examples, "\n  "))
	}
	for _, what := range o.lacks {
		fmt.Fprintf(w, "Not carried over: %s\n", console.Escape(what))
	}
	return len(o.Causes)+len(o.lacks) > 0
}
