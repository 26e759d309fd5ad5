package kv

import (
	"context"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node"
)

// Event is one committed change of a key. With the option Progress, an Event may also report only
// how far a watch has come. The caller that receives an Event owns its byte slices.
type Event struct {
	Key       []byte // nil: no key was changed, only Position has moved
	Value     []byte // never nil for a key that was set
	Version   Version
	ExpiresAt time.Time // zero: it never expires
	// Deleted is set if the key was deleted or has expired. It is also set if the slot left the
	// group and came back without the key.
	Deleted bool
	next    node.Position
}

// Position returns the position from which a Watch continues after this event.
func (e Event) Position() Position { return position(e.next) }

// Position is a place in the log of a group: Now, Start, or the value of Event.Position or
// GapError.Resume. It is a string that can be stored anywhere, and means the same on every member
// of the group.
type Position string

const (
	// Now is the position after the last change that is committed, as far as the node knows.
	Now Position = "now"
	// Start is the position before the first change that the group ever made. Once that change is
	// no longer in the log, a Watch from Start ends with a *GapError. Its Resume is the position
	// from which to watch for what a scan does not show.
	Start Position = "start"
)

// position returns the text of a node.Position. That is a version. If only a part of its log entry
// was delivered, a plus sign and the number of delivered records follow.
func position(p node.Position) Position {
	switch {
	case p.From == node.WatchStart:
		return Start
	case p.From == node.WatchNow:
		return Now
	case p.Skip > 0:
		return Position(p.Version.String() + "+" + strconv.Itoa(p.Skip))
	}
	return Position(p.Version.String())
}

func (p Position) parse() (node.Position, error) {
	switch p {
	case Now:
		return node.Position{From: node.WatchNow}, nil
	case Start:
		return node.Position{From: node.WatchStart}, nil
	}
	text, skip, part := strings.Cut(string(p), "+")
	v, err := cluster.ParseVersion(text)
	out := node.Position{From: node.WatchAfter, Version: v}
	if part && err == nil {
		out.Skip, err = strconv.Atoi(skip)
	}
	if err != nil || v.IsZero() || out.Skip < 0 || position(out) != p {
		return out, fmt.Errorf("%w: %q is not a position; use Now, Start, Event.Position or GapError.Resume", ErrInvalid, string(p))
	}
	return out, nil
}

// GapError ends a Watch that cannot continue without leaving changes out, because they are not in
// the node's log any more. There are four causes:
//
//   - The consumer was slower than the log is long (Options.LogBytes).
//   - The node has restarted, with an empty log.
//   - The node has replaced its data by that of another node.
//   - A forced failover has dropped the position.
//
// To continue, scan with Linearizable, then Watch from Resume. The scan has shown everything that
// is older than Resume, and a key that it does not show is gone. The Watch may yield an event again
// whose Version the scan has already shown.
//
// A GapError matches ErrVersionGone.
type GapError struct {
	Why    string   // the cause, for people
	Resume Position // where to continue after a scan
}

func (e *GapError) Error() string { return (&node.GapError{Why: e.Why}).Error() }

// Is makes a GapError match ErrVersionGone.
func (e *GapError) Is(target error) bool { return target == ErrVersionGone }

// WatchOption is an option of Watch.
type WatchOption interface{ applyWatch(*watchConfig) }

type watchConfig struct {
	progress time.Duration
	keysOnly bool
	clash    bool
}

type progress time.Duration

func (d progress) applyWatch(c *watchConfig) {
	c.clash = c.clash || c.progress != 0 && c.progress != time.Duration(d)
	c.progress = time.Duration(d)
}

// Progress makes Watch report its Position while no key with the prefix changes. About once per
// interval, if the Position has moved, Watch yields an Event without a key. A stored position then
// does not fall behind the log just because nothing happens to these keys.
func Progress(every time.Duration) WatchOption { return progress(every) }

// Watch yields the committed changes to keys with a prefix, from a position on. It yields them in
// the order in which they happened, each once, and leaves none out.
//
// A watch continues by itself while the group fails over and this node leads or follows. It waits
// while the node does neither. After a watch has ended, any other member of the group can continue
// it from the last event's Position.
//
// Every change that Watch yields is on all members of the in-sync set, and survives every failover
// that is not forced. The changes of one batch have one Version and follow each other. A change of
// the expiry is a change. Watch covers the group that this node belongs to. For keys of several
// groups, watch on a member of each.
//
// A watch ends when ctx does, when the node leaves its group, fails or is closed, or with a
// *GapError. The error is the last thing that it yields. The events are read from the node's log,
// so a slow consumer costs no memory and holds nobody up.
func (n *Node) Watch(ctx context.Context, prefix []byte, from Position, opts ...WatchOption) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		p, err := from.parse()
		if err != nil {
			yield(Event{}, err)
			return
		}
		var c watchConfig
		for _, o := range opts {
			o.applyWatch(&c)
		}
		if c.clash {
			yield(Event{}, fmt.Errorf("%w: options that contradict one another: more than one Progress", ErrInvalid))
			return
		}
		for e, err := range n.n.Watch(ctx, prefix, p, c.progress) {
			if !yield(event(e), exported(err)) {
				return
			}
		}
	}
}

func event(e node.Event) Event {
	out := Event{Key: e.Key, Value: e.Value, Version: e.Version, Deleted: e.Deleted, next: e.Next}
	if e.Key != nil && !e.Deleted && out.Value == nil {
		out.Value = []byte{}
	}
	if e.ExpiresAt != 0 {
		out.ExpiresAt = time.UnixMilli(e.ExpiresAt)
	}
	return out
}
