package kv

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/watch"
)

// Event is one committed change of a key. With the option Progress, an Event may also report only
// how far a watch has come. The caller that receives an Event owns its byte slices.
type Event struct {
	Key       []byte // nil: no key was changed; see Reset, Complete, CutOff and Progress
	Value     []byte // never nil for a key that was set, except with KeysOnly
	Version   Version
	ExpiresAt time.Time // zero: it never expires
	// Deleted is set if the key was deleted or has expired. It is also set if the slot left the
	// group and came back without the key.
	Deleted bool
	// Expired is set with Deleted if the entry had expired. An eviction is no expiry. An expired
	// entry that is overwritten before the primary has deleted it yields only the write.
	//
	// An expiry may have only Deleted if a transaction across groups was the first to delete the
	// expired entry.
	Expired bool
	// EndsBatch is set in the last event that this watch yields of a batch, of a single write, or
	// of one group's part of a transaction. Keys outside the prefix do not count. That also holds
	// if a watch resumes within a batch. It is never set without a Key.
	// The entries that Follow has scanned belong to no batch, so each of them has it.
	EndsBatch bool
	// Reset and Complete are the markers of Follow: a new copy begins, and that copy is complete.
	Reset, Complete bool
	// CutOff is set only with Progress, in an Event without a key: the watch has no contact
	// with a group that it covers, and keys may be changing unseen. It misses nothing by that, and
	// goes on when the contact is back.
	CutOff bool
	next   watch.Position
}

// Position returns the position from which a Watch continues after this event. Follow has none from
// Reset until Complete, and the result is empty.
func (e Event) Position() Position {
	if e.Reset {
		return ""
	}
	return position(e.next)
}

// GapError ends a Watch that cannot continue without leaving changes out, because they are not in
// the node's log any more. The causes are:
//
//   - The consumer was slower than the log is long (Options.LogBytes, Options.JournalBytes).
//   - A node without Dir has restarted, with an empty log.
//   - The node has replaced its data by that of another node.
//   - A forced failover has dropped the position.
//   - With AllGroups: a group has ended, or slots were released and assigned to another group.
//   - Shards that a group gave away or dropped were assigned to it again, and begin empty.
//   - The group has moved, and none of its members was there at the time of the position.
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

func (e *GapError) Error() string { return (&watch.GapError{Why: e.Why}).Error() }

// Is makes a GapError match ErrVersionGone.
func (e *GapError) Is(target error) bool { return target == ErrVersionGone }

// SplitError ends the Watch of one group when watched slots have left it by a split. The watch has
// yielded all changes that this group made to them, so nothing was missed. A watch with AllGroups
// follows splits by itself.
//
// A SplitError matches ErrCrossGroup.
type SplitError struct {
	Group  cluster.GroupID // the new group
	Slots  cluster.SlotSet // that it has taken along
	Resume Position        // where to continue for the other slots, on a member of the old group
	// There is where to continue for Slots, on a member of the new group. If this node's view does
	// not show that group, it is Start, which yields earlier changes again.
	There Position
}

func (e *SplitError) Error() string {
	return (&watch.SplitError{Group: e.Group, Slots: e.Slots}).Error()
}

// Is makes a SplitError match ErrCrossGroup.
func (e *SplitError) Is(target error) bool { return target == ErrCrossGroup }

// WatchOption is an option of Watch and Follow.
type WatchOption interface{ applyWatch(*watchConfig) }

type watchConfig struct {
	progress  time.Duration
	keysOnly  bool
	allGroups bool
	clash     bool
}

func watchOptions(opts []WatchOption) (watch.Options, error) {
	var c watchConfig
	for _, o := range opts {
		o.applyWatch(&c)
	}
	if c.clash {
		return watch.Options{}, fmt.Errorf(
			"%w: options that contradict one another: more than one Progress", ErrInvalid)
	}
	return watch.Options{Progress: c.progress, KeysOnly: c.keysOnly, AllGroups: c.allGroups}, nil
}

type allGroups struct{}

func (allGroups) applyWatch(c *watchConfig) { c.allGroups = true }

// AllGroups makes Watch cover every group, also those that appear later. It works on any node, even
// one that is in no group. The changes of each group are in order, but not those of several.
//
// The watch reads the logs of the primaries, and waits for a group that has none. It goes on when
// groups split or move, with the changes of each key in order. Slots that are released and assigned
// to another group leave their keys behind without a deletion, so that is a *GapError.
//
// The watches of a node share a few streams to each group. If a primary refuses such a stream for
// longer than Options.Patience, they end with an error that matches ErrNoOwner and
// transport.ErrTooManyStreams. So does Follow.
//
// On the node of a kvhost.Host, AllGroups is implied.
func AllGroups() WatchOption { return allGroups{} }

type progress time.Duration

// Interval lets a table's watch report its progress over the events that it skips.
func (d progress) Interval() time.Duration { return time.Duration(d) }

func (d progress) applyWatch(c *watchConfig) {
	c.clash = c.clash || c.progress != 0 && c.progress != time.Duration(d)
	c.progress = time.Duration(d)
}

// Progress makes Watch report its Position while no key with the prefix changes. About once per
// interval, if the Position has moved, Watch yields an Event without a key. A stored position then
// does not fall behind the log just because nothing happens to these keys.
//
// It also tells a watch that is cut off from one that is quiet. While the watch has no contact with
// a group, it yields an Event with CutOff about once per interval. Its Position is valid as usual.
// The next Event that has neither a key nor CutOff says that the contact is back. To notice a
// silent link takes about Options.LinkTimeout, or longer while a host is starved. A failover may
// show as a short loss of contact.
func Progress(every time.Duration) WatchOption { return progress(every) }

// Watch yields the committed changes to keys with a prefix, from a position on. It yields them in
// the order in which they happened, each once, and leaves none out.
//
// A watch continues by itself while the group fails over and this node leads or follows. It waits
// while the node does neither. After a watch has ended, any other member of the group can continue
// it from the last event's Position.
//
// Every change that Watch yields is on all members of the in-sync set, and survives every failover
// that is not forced. The changes of one batch have one Version and follow each other, up to
// EndsBatch. A change of the expiry is a change. Watch covers the group that this node belongs to.
// For keys of several groups, use AllGroups. The node of a kvhost.Host does that by itself.
//
// A watch ends when ctx does, when the node leaves its group, fails or is closed, or with a
// *GapError or *SplitError. The error is the last thing that it yields. The events are read from
// a log, so a slow consumer holds nobody up, and nothing piles up for it.
func (n *Node) Watch(
	ctx context.Context, prefix []byte, from Position, opts ...WatchOption,
) iter.Seq2[Event, error] {
	o, err := watchOptions(opts)
	if err != nil {
		return noEvents(err)
	}
	p, err := from.parseFor(o.AllGroups || n.n.Hosted() && from.isList())
	if err != nil {
		return noEvents(err)
	}
	return n.events(n.n.Watches.Watch(ctx, prefix, p, o), o.KeysOnly)
}

// Follow yields the entries with a prefix and then their changes, for a caller that keeps a copy:
//
//  1. An event with Reset: begin with an empty copy.
//  2. The entries, and the changes that were made while they were read. Apply them in order.
//  3. An event with Complete: the copy is now what each group held at one moment.
//  4. Every later change, as Watch with AllGroups yields it. The copy moves only forward.
//
// After a gap, or a failover or split before Complete, it begins again with Reset. To get as far
// as Complete, the log (Options.LogBytes) must hold what is written while the entries are read.
//
// Follow works on any node, and covers all groups. It never copies only a part: it waits while a
// slot of the prefix has no owner or no primary. It ends when ctx does, when the node is closed, or
// when the node's storage has failed and no other can serve. The error is the last thing that it
// yields.
func (n *Node) Follow(
	ctx context.Context, prefix []byte, opts ...WatchOption,
) iter.Seq2[Event, error] {
	o, err := watchOptions(opts)
	if err != nil {
		return noEvents(err)
	}
	return n.events(n.n.Watches.Follow(ctx, prefix, o), o.KeysOnly)
}

func noEvents(err error) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) { yield(Event{}, err) }
}

func (n *Node) events(inner iter.Seq2[watch.Event, error], keysOnly bool) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for e, err := range inner {
			if s, ok := errors.AsType[*watch.SplitError](err); ok {
				err = &SplitError{s.Group, s.Slots, position(s.Resume), position(s.There)}
			}
			if !yield(event(e, keysOnly), n.failed(err)) {
				return
			}
		}
	}
}

func event(e watch.Event, keysOnly bool) Event {
	out := Event{Key: e.Key, Value: e.Value, Version: e.Version, Deleted: e.Deleted,
		Expired: e.Expired, EndsBatch: e.EndsBatch(),
		Reset: e.Reset, Complete: e.Complete, CutOff: e.CutOff, next: e.Next}
	if keysOnly {
		out.Value = nil
	} else if e.Key != nil && !e.Deleted && out.Value == nil {
		out.Value = []byte{}
	}
	if e.ExpiresAt != 0 {
		out.ExpiresAt = time.UnixMilli(e.ExpiresAt)
	}
	return out
}

// Position is a place in the log of a group: Now, Start, or the value of Node.Position,
// Event.Position or GapError.Resume. It is a string that can be stored anywhere, and means the same
// on every member of the group.
//
// The positions of AllGroups and Follow list a place for each group. They mean the same on every
// node, and only a Watch with AllGroups accepts them.
type Position string

const (
	// Now is the position after the last change that is committed, as far as the node knows.
	Now Position = "now"
	// Start is the position before the first change that the group ever made. Once that change is
	// no longer in the log, a Watch from Start ends with a *GapError. Its Resume is the position
	// from which to watch for what a scan does not show.
	Start Position = "start"
)

// Position returns where a Watch that began now would begin. Ask for it, read the data with
// Linearizable, then watch from there, and no change is missed.
//
// Pass AllGroups if the Watch has it. Other options are ErrInvalid. If a group cannot tell within
// Options.Patience, the error matches ErrNoOwner.
func (n *Node) Position(ctx context.Context, opts ...WatchOption) (Position, error) {
	for _, o := range opts {
		if o != AllGroups() {
			return "", fmt.Errorf("%w: the only option of Position is AllGroups", ErrInvalid)
		}
	}
	ctx, t := n.traced(ctx, "Position", nil)
	p, err := n.n.Watches.Position(ctx, watch.Options{AllGroups: len(opts) > 0})
	t.end(err)
	if err != nil {
		return "", n.failed(err)
	}
	return position(p), nil
}

// position returns the text of a watch.Position. That is a version. If only a part of its log entry
// was delivered, a plus sign and the number of delivered records follow.
func position(p watch.Position) Position {
	switch {
	case p.Places != nil:
		return listPosition(p.List())
	case p.From == watch.FromNowhere:
		return ""
	case p.From == watch.FromStart:
		return Start
	case p.From == watch.FromNow:
		return Now
	case p.Skip > 0:
		return Position(p.Version.String() + "+" + strconv.Itoa(p.Skip))
	}
	return Position(p.Version.String())
}

func (p Position) parse() (watch.Position, error) {
	switch p {
	case Now:
		return watch.Position{From: watch.FromNow}, nil
	case Start:
		return watch.Position{From: watch.FromStart}, nil
	}
	text, skip, part := strings.Cut(string(p), "+")
	v, err := cluster.ParseVersion(text)
	out := watch.Position{From: watch.FromVersion, Version: v}
	if part && err == nil {
		out.Skip, err = strconv.Atoi(skip)
	}
	if err != nil || v.IsZero() || out.Skip < 0 || position(out) != p {
		return out, p.invalid()
	}
	return out, nil
}

// A list is listPrefix, the version of a view, and ";group:slots:position" for each group.
const listPrefix = "all."

func (p Position) isList() bool { return strings.HasPrefix(string(p), listPrefix) }

func listPosition(l *watch.Places) Position {
	b := strconv.AppendUint([]byte(listPrefix), l.View, 10)
	for _, p := range l.Groups {
		b = fmt.Appendf(b, ";%s:%s:%s", p.Group, p.Slots, position(p.At))
	}
	return Position(b)
}

// parseList accepts only what listPosition writes.
func (p Position) parseList() (*watch.Places, bool) {
	view, groups, _ := strings.Cut(strings.TrimPrefix(string(p), listPrefix), ";")
	version, err := strconv.ParseUint(view, 10, 64)
	l, last := &watch.Places{View: version}, ""
	for text := range strings.FieldsFuncSeq(groups, func(r rune) bool { return r == ';' }) {
		group, rest, _ := strings.Cut(text, ":")
		slots, at, _ := strings.Cut(rest, ":")
		from, err := Position(at).parse()
		place := watch.Place{At: from}
		if err != nil || group <= last || place.Group.UnmarshalText([]byte(group)) != nil ||
			place.Group.IsZero() || place.Slots.UnmarshalText([]byte(slots)) != nil ||
			from.From == watch.FromVersion && from.Version.Group() != place.Group {
			return nil, false
		}
		l.Groups, last = append(l.Groups, place), group
	}
	return l, err == nil && listPosition(l) == p
}

// parseFor returns the position for a watch with or without AllGroups.
func (p Position) parseFor(allGroups bool) (watch.Position, error) {
	if !p.isList() {
		one, err := p.parse()
		if err == nil && allGroups && one.From == watch.FromVersion {
			err = fmt.Errorf("%w: the position is of one group; watch without AllGroups",
				ErrInvalid)
		}
		return one, err
	}
	l, ok := p.parseList()
	switch {
	case !ok:
		return watch.Position{}, p.invalid()
	case !allGroups:
		return watch.Position{}, fmt.Errorf(
			"%w: the position is of all groups; watch with AllGroups", ErrInvalid)
	}
	return watch.Position{Places: l}, nil
}

func (p Position) invalid() error {
	return fmt.Errorf("%w: %.200q is not a position; "+
		"use Now, Start, Event.Position or GapError.Resume", ErrInvalid, string(p))
}
