package kvctl

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// omissions is the account of what a command has left out. Its zero value is empty.
type omissions struct {
	causes []*cause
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
func (o *omissions) Lacks(what string) {
	if len(o.lacks) < maxCauses {
		o.lacks = append(o.lacks, what)
	}
}

// LeaveOut counts an entry under its cause, and keeps the first keys as examples.
func (o *omissions) LeaveOut(key []byte, why string) {
	i := slices.IndexFunc(o.causes, func(c *cause) bool { return c.why == why })
	if i < 0 && len(o.causes) > maxCauses {
		i = maxCauses
		o.causes[i].why = "other causes"
	} else if i < 0 {
		i = len(o.causes)
		o.causes = append(o.causes, &cause{why: why})
	}
	c := o.causes[i]
	c.count++
	if c.count <= maxExamples {
		c.examples = append(c.examples, notation{}.brief(key))
	}
}

// print prints each cause after the word for its fate, and reports whether anything was
// left out or is lacking.
func (o *omissions) print(w io.Writer, fate string) bool {
	for _, c := range o.causes {
		if c.count > maxExamples {
			c.examples = append(c.examples, "…")
		}
		fmt.Fprintf(w, "%s: %d, because %s\n  %s\n", fate, c.count, escape(c.why),
			strings.Join(c.examples, "\n  "))
	}
	for _, what := range o.lacks {
		fmt.Fprintf(w, "Not carried over: %s\n", escape(what))
	}
	return len(o.causes)+len(o.lacks) > 0
}
