package kvarchive

import (
	"context"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/groupid"
)

// timeline is what a store tells of one.
type timeline struct {
	name    string
	cuts    []cutName // by their times
	cluster string
	origin  origin
	ahead   []string // see manifest
	marker  marker
	known   bool // a manifest could be read
}

// began returns a time by which the timeline had begun. Its first cuts may have expired.
func (t timeline) began() time.Time {
	if by, ok := begunBy(t.name); ok && by.Before(t.cuts[0].Time) {
		return by
	}
	return t.cuts[0].Time
}

// ended returns the last time at which the timeline is known to have been written.
func (t timeline) ended() time.Time {
	if last := t.cuts[len(t.cuts)-1].Time; last.After(t.marker.Until) {
		return last
	}
	return t.marker.Until
}

// listTimelines returns the timelines whose names begin with a prefix.
func listTimelines(ctx context.Context, s Store, prefix string) (map[string]*timeline, error) {
	all, err := groupCuts(ctx, s, prefix)
	for _, t := range all {
		if err := t.describe(ctx, s); err != nil {
			return nil, err
		}
	}
	return all, err
}

// groupCuts is listTimelines with only the names and the cuts.
func groupCuts(ctx context.Context, s Store, prefix string) (map[string]*timeline, error) {
	all := map[string]*timeline{}
	for o, err := range s.List(ctx, cutsFolder+prefix) {
		if err != nil {
			return nil, err
		}
		if c, ok := parseCutName(o.Name); ok {
			if all[c.Timeline] == nil {
				all[c.Timeline] = &timeline{name: c.Timeline}
			}
			all[c.Timeline].cuts = append(all[c.Timeline].cuts, c)
		}
	}
	for _, t := range all {
		slices.SortFunc(t.cuts, cutName.compare)
	}
	return all, nil
}

// describe reads the marker, and the last manifest that is intact.
func (t *timeline) describe(ctx context.Context, s Store) (err error) {
	if t.marker, err = readMarker(ctx, s, t.name); err != nil {
		return err
	}
	for _, c := range slices.Backward(t.cuts) {
		m, err := readManifest(ctx, s, c.object())
		if isLost(err) {
			continue
		}
		t.cluster = m.Cluster
		t.origin = m.origin
		t.ahead = m.Ahead
		t.known = err == nil
		for _, c := range m.Chains { // format 1 names no origin
			t.origin.Restored = max(t.origin.Restored, groupid.RestoredAt(c.Group))
		}
		return err
	}
	return nil
}

// removeTimelines deletes the other timelines that have expired: the one that this one upgrades,
// and with Options.ExpireOtherTimelines all of this cluster. Like a cut, a timeline stays until
// what came after it is older than Keep.
func (s *sweep) removeTimelines(ctx context.Context, own []cutName) error {
	prefix := s.origin.Upgrades + "/"
	if s.ExpireOtherTimelines {
		prefix = ""
	} else if s.origin.Upgrades == "" {
		return nil
	}
	if !s.whole {
		return nil
	}
	all, err := listTimelines(ctx, s.store, prefix)
	if err != nil {
		return err
	}
	times := append(slices.Clone(own), cutName{Time: s.since})
	for _, t := range all {
		if t.name != s.timeline {
			times = append(times, cutName{Time: t.began()}, cutName{Time: t.ended()})
		}
	}
	slices.SortFunc(times, cutName.compare)
	cutoff := overGaps(times, s.now.Add(-s.Keep), s.maxGap(s.Keep))
	isReplaced := func(old *timeline) bool {
		for _, t := range all {
			if t.cluster == old.cluster && t.began().Before(cutoff) &&
				t.ended().After(old.ended()) {
				return true
			}
		}
		return s.since.Before(cutoff)
	}
	for _, t := range all {
		if t.name != s.timeline && t.known && t.cluster == s.last.Cluster &&
			t.ended().Before(cutoff) && isReplaced(t) {
			if err := t.remove(ctx, s.store); err != nil {
				return err
			}
		}
	}
	return nil
}

// remove deletes one manifest last, so that the next sweep finds what a failure leaves.
func (t *timeline) remove(ctx context.Context, s Store) error {
	var names []string
	for _, c := range t.cuts {
		names = append(names, c.object())
	}
	last, names := names[len(names)-1], names[:len(names)-1]
	for o, err := range s.List(ctx, filePrefix(t.name)) {
		if err != nil {
			return err
		}
		_, isFile := parseFile(t.name, o.Name)
		if _, isLinked := parseLinkedFile(t.name, o); isFile || isLinked {
			names = append(names, o.Name)
		}
	}
	for _, name := range append(names, markerObject(t.name), last) {
		if err := s.Delete(ctx, name); err != nil {
			return err
		}
	}
	return nil
}
