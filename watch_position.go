package kv

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/watch"
)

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
