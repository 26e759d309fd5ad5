package kvarchive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Errors of Find. Match them with errors.Is.
var (
	// ErrNoMoment means that the archive has no restore point at or before the time.
	ErrNoMoment = errors.New("kvarchive: no restore point at or before that time")
	// ErrAmbiguous means that the store has the cuts of several clusters, or of several lives of
	// one, and that it is not clear which is meant. Name a timeline.
	ErrAmbiguous = errors.New("kvarchive: the archive has restore points of several clusters")
)

// Moment is a restore point (a cut) in a store. Only Moments and Find make one.
type Moment struct {
	// Time is by the cluster's time. The cut holds no write that began later.
	// It holds all that were acknowledged up to a few round trips earlier: see Content.Began.
	Time time.Time
	// Timeline names the life of a cluster from its first cut, or from a restore.
	Timeline string
	// Cluster is the name of the timeline's cluster. It is empty for a standalone node.
	Cluster string
	// Until is the last time at which the archive is known to have found no change since the cut.
	// What came after that may be missing. Only Find sets it.
	Until time.Time

	cut    cutName
	cipher Cipher
}

// WithCipher returns the moment with the cipher that decrypts its files.
func (m Moment) WithCipher(c Cipher) Moment {
	m.cipher = c
	return m
}

func (c cutName) compare(other cutName) int {
	return cmp.Or(c.Time.Compare(other.Time), cmp.Compare(c.Timeline, other.Timeline),
		cmp.Compare(c.Number, other.Number))
}

// Moments lists the cuts of all timelines in a store, the oldest first.
func Moments(ctx context.Context, s Store) ([]Moment, error) {
	timelines, err := listTimelines(ctx, newImpatient(s), "")
	if err != nil {
		return nil, fmt.Errorf("kvarchive: %w", err)
	}
	var all []Moment
	for _, t := range timelines {
		for _, c := range t.cuts {
			all = append(all, Moment{Time: c.Time, Timeline: t.name, Cluster: t.cluster, cut: c})
		}
	}
	slices.SortFunc(all, func(a, b Moment) int { return a.cut.compare(b.cut) })
	return all, nil
}

// Find returns the last cut at or before a time. If timeline is not empty, it looks only there.
// For a time in the future it returns the cut that was made last, even if clocks were wrong.
//
// Otherwise it passes from one timeline to the next, as the cluster did when it was restored. It
// fails with ErrAmbiguous if the store has clusters of different names, or if another timeline was
// written at the same time as the one that it finds. It also does if that one is of a cluster that
// began empty after another one, as after the loss of all disks, or that has lately started without
// the last cuts of another timeline, as on an older snapshot of its disks.
func Find(ctx context.Context, s Store, at time.Time, timeline string) (Moment, error) {
	s, prefix := newImpatient(s), ""
	if timeline != "" {
		prefix = timeline + "/"
	}
	all, err := listTimelines(ctx, s, prefix)
	if err != nil {
		return Moment{}, fmt.Errorf("kvarchive: %w", err)
	}
	c, err := choose(all, at)
	if err != nil {
		return Moment{}, err
	}
	t := all[c.Timeline]
	until, err := t.unchangedUntil(ctx, s, c)
	if err != nil {
		return Moment{}, fmt.Errorf("kvarchive: %w", err)
	}
	return Moment{Time: c.Time, Timeline: t.name, Cluster: t.cluster, Until: until, cut: c}, nil
}

// unchangedUntil returns Moment.Until. The next cut tells it, or else the marker.
func (t *timeline) unchangedUntil(ctx context.Context, s Store, c cutName) (time.Time, error) {
	var until time.Time
	i := slices.IndexFunc(t.cuts, func(next cutName) bool { return next.Number == c.Number+1 })
	if i >= 0 {
		next, err := readManifest(ctx, s, t.cuts[i].object())
		until = next.Before
		if err != nil && !isLost(err) {
			return until, err
		}
	} else if t.marker.Number == c.Number {
		until = t.marker.Until
	}
	if until.Before(c.Time) {
		return c.Time, nil
	}
	return until, nil
}

func choose(all map[string]*timeline, at time.Time) (found cutName, _ error) {
	if len(all) == 0 {
		return found, fmt.Errorf("%w: there is no cut at all", ErrNoMoment)
	}
	if at.After(time.Now()) {
		all = withoutSuperseded(all)
	}
	lives := livesOf(all)
	var own *timeline
	first := lives[0].cuts[0]
	for _, t := range lives {
		if t.cluster != lives[0].cluster {
			return found, fmt.Errorf("%w, %q and %q", ErrAmbiguous, lives[0].cluster, t.cluster)
		}
		first = slices.MinFunc([]cutName{first, t.cuts[0]}, cutName.compare)
		for _, c := range t.cuts {
			if !c.Time.After(at) && (own == nil || c.compare(found) > 0) {
				found, own = c, t
			}
		}
	}
	if own == nil {
		return found, fmt.Errorf("%w: the first cut is of %s", ErrNoMoment,
			first.Time.Format(time.RFC3339Nano))
	}
	for _, other := range lives {
		if err := own.rivals(other); other != own && err != nil {
			return found, err
		}
		if began := other.began(); began.After(own.ended()) && !began.After(at) &&
			other.cuts[0].Number > 1 {
			return found, fmt.Errorf("%w: the cuts of timeline %s before %s have expired",
				ErrNoMoment, other.name, other.cuts[0].Time.Format(time.RFC3339Nano))
		}
	}
	if at.After(time.Now()) && !own.cuts[len(own.cuts)-1].Time.After(at) {
		for _, c := range own.cuts {
			if c.Timeline == found.Timeline && c.Number > found.Number {
				found = c
			}
		}
	}
	return found, nil
}

// livesOf returns the timelines in the order of their names. One that upgrades another is joined
// with it, because both are of the same life of a cluster.
func livesOf(all map[string]*timeline) (lives []*timeline) {
	joined := map[string]*timeline{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		t := *all[name]
		if old := all[t.origin.Upgrades]; old != nil && old.origin.Upgrades == "" {
			t.name, t.origin = old.name, old.origin
		}
		if life := joined[t.name]; life == nil {
			joined[t.name], lives = &t, append(lives, &t)
		} else {
			life.cuts = slices.SortedFunc(slices.Values(slices.Concat(life.cuts, t.cuts)),
				cutName.compare)
			if t.marker.Until.After(life.marker.Until) {
				life.marker = t.marker
			}
		}
	}
	return lives
}

// rivals returns an error if a cut of t might be the wrong one, because there is the other
// timeline.
func (t *timeline) rivals(other *timeline) error {
	switch {
	case !other.began().After(t.ended()) && !t.cuts[0].Time.After(other.ended()):
		return fmt.Errorf("%w: the timelines %s and %s overlap", ErrAmbiguous, t.name, other.name)
	case t.origin == (origin{}) && other.began().Before(t.began()), other.name < t.origin.Root:
		return fmt.Errorf("%w: the cluster of timeline %s began empty, and not with the data of %s",
			ErrAmbiguous, t.name, other.name)
	case slices.Contains(t.ahead, other.name):
		return fmt.Errorf("%w: the cluster of timeline %s began without the last cuts of %s",
			ErrAmbiguous, t.name, other.name)
	}
	return nil
}
