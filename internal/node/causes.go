package node

import (
	"strings"
	"time"
	"unicode"

	"github.com/hashicorp/go-hclog"
)

// causes logs what keeps a call waiting. It warns about each cause once, and not at all about
// causes that soon pass.
type causes struct {
	log   hclog.Logger
	since time.Time
	told  map[string]bool
}

// warnAfter is how long a call may wait before the log warns of the cause.
const warnAfter = 2 * time.Second

func (c *causes) tell(what string, err error, args ...any) {
	// Compare causes without digits: times and sizes differ from try to try.
	cause := strings.Map(func(r rune) rune {
		if unicode.IsDigit(r) {
			return -1
		}
		return r
	}, err.Error())
	args = append(args, "error", err)
	if c.told[cause] || time.Since(c.since) < warnAfter {
		c.log.Debug(what, args...)
		return
	}
	if c.told == nil {
		c.told = map[string]bool{}
	}
	c.told[cause] = true
	c.log.Warn(what, args...)
}
