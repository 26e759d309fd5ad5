package kvarchive

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"
)

const ledgerSuffix = ":ledger"

// ledger says which cuts the store should have, in a key of the cluster. Without it, a manifest
// that somebody has removed could pass for one that has expired or was thinned out. Each sweep
// renews it. A holder of an earlier release sweeps without that, so a cut may be missing if any
// sweep since could have deleted it.
type ledger struct {
	Timeline string `json:"timeline"`
	Kept     []span `json:"kept"` // of the cuts before Next, in their order
	Next     uint64 `json:"next"` // all cuts from this number on should be there
	// The cuts below these numbers have been thinned to one an hour, and to one a day.
	Thinned [2]uint64 `json:"thinned"`
	// The cuts below this number have expired. One that is still there may have lost its files.
	Expired uint64 `json:"expired,omitempty"`
}

// span is a row of cuts, by their numbers.
type span struct {
	From uint64 `json:"from"`
	To   uint64 `json:"to"`
	// By is a time by which each had a successor. It tells when missing cuts would have expired.
	By time.Time `json:"by,omitzero"`
	// Cause says why they cannot be restored.
	Cause string `json:"cause,omitempty"`
}

// withCut adds a cut that is later than all in the spans.
func withCut(spans []span, number uint64, like span) []span {
	if n := len(spans) - 1; n >= 0 && spans[n].To == number-1 && spans[n].By.Equal(like.By) {
		spans[n].To = number
		return spans
	}
	like.From, like.To = number, number
	return append(spans, like)
}

// thinAges are the ages that belong to ledger.Thinned.
func (o Options) thinAges() [2]time.Duration {
	return [2]time.Duration{o.ThinAfter, 7 * o.ThinAfter}
}

// expectsAny reports whether the store should have a cut with one of these numbers. Without a
// ledger, that cannot be ruled out.
func (s *sweep) expectsAny(from, to uint64) bool {
	return s.ledger.Timeline != s.timeline || to >= s.ledger.Next ||
		overlapsAny(s.ledger.Kept, from, to)
}

// overlapsAny reports whether ordered spans have one of these numbers.
func overlapsAny(spans []span, from, to uint64) bool {
	i := sort.Search(len(spans), func(i int) bool { return spans[i].To >= from })
	return i < len(spans) && spans[i].From <= to
}

// expected returns the cuts before the last one that the store should have: those of the ledger,
// and any other that is kept. A timeline without a ledger should have no gap among the cuts that
// were not thinned.
func (s *sweep) expected(listed, kept []cutName) []span {
	if s.ledger.Timeline != s.timeline {
		s.ledger = ledger{Next: max(s.thinned[0], listed[0].Number)}
	}
	// Rough times let neighbours join, so Keep makes about a hundred spans.
	like := span{By: s.last.Time.Truncate(s.Keep / 100).Add(s.Keep / 100)}
	var spans []span
	for _, c := range kept {
		if c.Number < s.ledger.Next && !overlapsAny(s.ledger.Kept, c.Number, c.Number) {
			spans = withCut(spans, c.Number, like)
		}
	}
	spans = append(spans, s.ledger.Kept...)
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.From, b.From) })
	like.From, like.To = s.ledger.Next, s.last.Number-1
	return append(spans, like)
}

// reconcile compares the ledger with the store, and renews it. listed and kept end with the last
// cut. broken are cuts whose files are damaged or missing.
func (s *sweep) reconcile(listed, kept []cutName, broken []span) {
	expected := s.expected(listed, kept)
	listed = slices.DeleteFunc(backdated(listed, s.clock), s.isUnreadable)
	next := ledger{Timeline: s.timeline, Next: s.last.Number, Expired: s.expired}
	var thinnable [2]uint64
	for i, age := range s.thinAges() {
		next.Thinned[i] = max(s.ledger.Thinned[i], s.thinned[i])
		for _, c := range listed {
			if age > 0 && s.clock.Sub(c.Time) >= age {
				thinnable[i] = c.Number
			}
		}
	}
	count, cutoff := &losses{}, s.clock.Add(-s.Keep)
	note := func(c cutName) {
		i := slices.IndexFunc(broken,
			func(b span) bool { return b.From <= c.Number && c.Number <= b.To })
		if i < 0 {
			count.noteIntact(c.Time)
		} else {
			count.noteLost(broken[i].Cause)
		}
	}
	for _, sp := range expected {
		for n := sp.From; n <= min(sp.To, s.last.Number-1); n++ {
			for listed[0].Number < n {
				listed = listed[1:]
			}
			c := listed[0]
			i, stays := slices.BinarySearchFunc(kept, n, byNumber)
			mayBeSwept := !c.Time.After(cutoff) || !sp.By.After(cutoff) ||
				(s.ledger.Thinned[0] <= n && n < thinnable[0]) ||
				(s.ledger.Thinned[1] <= n && n < thinnable[1])
			switch {
			case !stays && (c.Number == n || mayBeSwept):
				continue
			case c.Number == n:
				note(kept[i])
			case s.clock.Sub(c.Time).Abs() >= s.listLag():
				count.noteLost(fmt.Sprintf("the manifest of cut %d is missing or damaged", n))
			}
			next.Kept = withCut(next.Kept, n, sp)
		}
	}
	note(s.last.cutName)
	s.ledger, s.losses = next, count
}

// losses counts the moments of a timeline, in their order.
type losses struct {
	all, lost int64
	oldest    time.Time // of the intact ones
	latest    time.Time
	gaps      []gap  // the first maxGaps
	more      int    // further gaps
	inGap     bool   // the moment before was lost
	cause     string // of the first loss
}

const maxGaps = 3

// gap is a row of lost moments between two intact ones. A zero time means that there is none.
type gap struct{ after, before time.Time }

func (l *losses) noteIntact(at time.Time) {
	if l.inGap && l.more == 0 {
		l.gaps[len(l.gaps)-1].before = at
	}
	if l.oldest.IsZero() {
		l.oldest = at
	}
	l.all++
	l.latest = at
	l.inGap = false
}

func (l *losses) noteLost(cause string) {
	switch {
	case l.inGap:
	case len(l.gaps) < maxGaps:
		l.gaps = append(l.gaps, gap{after: l.latest})
	default:
		l.more++
	}
	if l.lost == 0 {
		l.cause = cause
	}
	l.all++
	l.lost++
	l.inGap = true
}

// exactTime is a form of times that selects one cut in a restore.
const exactTime = "2006-01-02T15:04:05.000Z"

// String returns "" if nothing is lost.
func (l *losses) String() string {
	if l.lost == 0 {
		return ""
	}
	text := fmt.Sprintf("%d of its %d restore points are lost", l.lost, l.all)
	if l.lost == l.all {
		return fmt.Sprintf("%s (%s)", text, l.cause)
	}
	var gaps []string
	for _, g := range l.gaps {
		after, before := g.after.UTC().Format(exactTime), g.before.UTC().Format(exactTime)
		switch {
		case g.after.IsZero():
			gaps = append(gaps, "before "+before)
		case g.before.IsZero():
			gaps = append(gaps, "after "+after)
		default:
			gaps = append(gaps, "between "+after+" and "+before)
		}
	}
	if l.more > 0 {
		gaps = append(gaps, fmt.Sprintf("and in %d more gaps", l.more))
	}
	return fmt.Sprintf("%s: those %s (%s); the oldest that can be restored is %s", text,
		strings.Join(gaps, ", "), l.cause, l.oldest.UTC().Format(exactTime))
}
