package node

import (
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
)

// causes logs what keeps a call waiting. It warns about each cause once, and not at all about
// causes that soon pass.
type causes struct {
	log   hclog.Logger
	since time.Time
	told  map[string]bool
}

// causePatience is how long a call may wait before the log warns of the cause.
const causePatience = 2 * time.Second

func (c *causes) tell(what string, err error, args ...any) {
	// Compare causes without digits: times and sizes differ from try to try.
	cause := strings.Map(func(r rune) rune {
		if unicode.IsDigit(r) {
			return -1
		}
		return r
	}, err.Error())
	args = append(args, "error", err)
	if c.told[cause] || time.Since(c.since) < causePatience {
		c.log.Debug(what, args...)
		return
	}
	if c.told == nil {
		c.told = map[string]bool{}
	}
	c.told[cause] = true
	c.log.Warn(what, args...)
}

// explain returns what keeps the coordinator from deciding or a group from serving, or nil if that
// is not known.
func (n *Node) explain() error {
	if e, ok := n.coord.(cluster.Explainer); ok {
		if err := e.Explain(); err != nil {
			return err
		}
	}
	return dispute(n.coord.View())
}

// explained adds that explanation to an error that does not contain it yet.
func (n *Node) explained(err error) error {
	if why := n.explain(); err != nil && why != nil && !strings.Contains(err.Error(), why.Error()) {
		return fmt.Errorf("%w: %w", err, why)
	}
	return err
}

// announced reports whether the view lists this process. Then it shows at least what there was when
// the node was opened.
func (n *Node) announced() bool { return n.announcedIn(n.coord.View()) }

func (n *Node) announcedIn(v cluster.View) bool {
	me := n.member()
	known := v.Nodes[me.Node]
	return known.Incarnation == n.inc && known.Store == me.Store
}
