package kvarchive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/hessonite/kv"
)

// Errors of Find. Match them with errors.Is.
var (
	// ErrNoMoment means that the archive has no cut at or before the time.
	ErrNoMoment = errors.New("kvarchive: no such moment")
	// ErrAmbiguous means that the store has the cuts of several clusters. Name a timeline.
	ErrAmbiguous = errors.New("kvarchive: the store has the cuts of several clusters")
)

// Moment is a cut in a store. Only Moments and Find make one.
type Moment struct {
	// Time is by the clock of the host that made the cut. The cut holds no write that began later.
	// It holds all that were acknowledged up to a few round trips earlier: see Content.Began.
	Time time.Time
	// Timeline names the life of a cluster from its first cut, or from a restore.
	Timeline string
	// Cluster is the name of the timeline's cluster. It is empty for a standalone node.
	Cluster string

	cut cutName
}

// Moments lists the cuts of all timelines in a store, the oldest first.
func Moments(ctx context.Context, s Store) ([]Moment, error) {
	var all []Moment
	for o, err := range s.List(ctx, cutsFolder) {
		if err != nil {
			return nil, fmt.Errorf("kvarchive: %w", err)
		}
		if c, ok := parseCutName(o.Name); ok {
			all = append(all, Moment{Time: c.Time, Timeline: c.Timeline, cut: c})
		}
	}
	slices.SortFunc(all, func(a, b Moment) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Timeline, b.Timeline),
			cmp.Compare(a.cut.Number, b.cut.Number))
	})
	clusters := map[string]string{}
	for _, m := range slices.Backward(all) {
		if _, known := clusters[m.Timeline]; known {
			continue
		}
		switch found, err := readManifest(ctx, s, m.cut.object()); {
		case err == nil:
			clusters[m.Timeline] = found.Cluster
		case !errors.Is(err, kv.ErrBadBackup) && !errors.Is(err, fs.ErrNotExist):
			return nil, fmt.Errorf("kvarchive: %w", err)
		}
	}
	for i := range all {
		all[i].Cluster = clusters[all[i].Timeline]
	}
	return all, nil
}

// Find returns the last cut at or before a time. If timeline is not empty, it looks only there.
// For a time in the future it returns the cut that was made last, even if clocks were wrong.
//
// Otherwise it passes from one timeline to the next, as the cluster did when it was restored. It
// fails with ErrAmbiguous if the store has clusters of different names, or if another timeline was
// written at the same time as the one that it finds.
func Find(ctx context.Context, s Store, at time.Time, timeline string) (Moment, error) {
	all, err := Moments(ctx, s)
	if err != nil {
		return Moment{}, err
	}
	if timeline != "" {
		all = slices.DeleteFunc(all, func(m Moment) bool { return m.Timeline != timeline })
	}
	return choose(all, at)
}

func choose(all []Moment, at time.Time) (Moment, error) {
	if len(all) == 0 {
		return Moment{}, fmt.Errorf("%w: there is no cut at all", ErrNoMoment)
	}
	var found Moment
	first, last := map[string]time.Time{}, map[string]time.Time{}
	for _, m := range all {
		if m.Cluster != all[0].Cluster {
			return Moment{}, fmt.Errorf("%w, %q and %q", ErrAmbiguous, all[0].Cluster, m.Cluster)
		}
		if _, ok := first[m.Timeline]; !ok {
			first[m.Timeline] = m.Time
		}
		if last[m.Timeline] = m.Time; !m.Time.After(at) {
			found = m
		}
	}
	own := found.Timeline
	if own == "" {
		return Moment{}, fmt.Errorf("%w: the first cut is of %s", ErrNoMoment,
			all[0].Time.Format(time.RFC3339Nano))
	}
	for other := range first {
		if other != own && !first[other].After(last[own]) && !first[own].After(last[other]) {
			return Moment{}, fmt.Errorf("%w: the timelines %s and %s overlap",
				ErrAmbiguous, own, other)
		}
	}
	if at.After(time.Now()) && !last[own].After(at) {
		for _, m := range all {
			if m.Timeline == own && m.cut.Number > found.cut.Number {
				found = m
			}
		}
	}
	return found, nil
}
