package kvarchive

import (
	"context"
	"errors"
	"fmt"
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
	marked  bool // the list has shown a marker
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
	others := map[string]bool{}
	for o, err := range s.List(ctx, cutsFolder+prefix) {
		if err != nil {
			return nil, err
		}
		if c, ok := parseCutName(o.Name); ok {
			if all[c.Timeline] == nil {
				all[c.Timeline] = &timeline{name: c.Timeline}
			}
			all[c.Timeline].cuts = append(all[c.Timeline].cuts, c)
		} else {
			others[o.Name] = true
		}
	}
	for _, t := range all {
		t.marked = others[markerObject(t.name)]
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
			began, ok := begunBy(t.name) // a manifest confirms that name, but not those of all cuts
			if ok && t.known && t.cluster == old.cluster && began.Before(cutoff) &&
				t.ended().After(old.ended()) {
				return true
			}
		}
		return s.since.Before(cutoff)
	}
	var failures []error
	for _, t := range all {
		if t.name != s.timeline && t.known && t.cluster == s.last.Cluster &&
			t.ended().Before(cutoff) && isReplaced(t) {
			failures = append(failures, t.remove(ctx, s.store))
		}
	}
	return errors.Join(failures...)
}

// remove deletes one manifest last, so that the next sweep finds what a failure leaves.
func (t *timeline) remove(ctx context.Context, s Store) error {
	// Only its marker shows that a cluster without writes still lives on its old cuts.
	if t.marked && t.marker.Number == 0 {
		return fmt.Errorf("%s cannot be read; delete it if no cluster uses that timeline any more",
			markerObject(t.name))
	}
	last := t.cuts[len(t.cuts)-1]
	for _, c := range t.cuts[:len(t.cuts)-1] {
		if err := s.Delete(ctx, c.object()); err != nil {
			return err
		}
	}
	for range 2 { // nothing would ever find a file that the only list has lacked
		if err := t.removeFiles(ctx, s); err != nil {
			return err
		}
	}
	return s.Delete(ctx, last.object())
}

// removeFiles deletes all of the timeline but its manifests.
func (t *timeline) removeFiles(ctx context.Context, s Store) error {
	var names []string
	for o, err := range s.List(ctx, filePrefix(t.name)) {
		if err != nil {
			return err
		}
		_, isFile := parseFile(t.name, o.Name)
		if _, isLinked := parseLinkedFile(t.name, o); isFile || isLinked {
			names = append(names, o.Name)
		}
	}
	for _, name := range append(names, markerObject(t.name)) {
		if err := s.Delete(ctx, name); err != nil {
			return err
		}
	}
	return nil
}
