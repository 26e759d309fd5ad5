package scan

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// splitting is a cluster whose groups split while it is asked. The caller's view lags behind.
type splitting struct {
	mu            sync.Mutex
	d             dice
	m             *model
	q             storage.Query
	groups, known []cluster.SlotSet
	splitOneIn    int // requests; 0: never
	failAt, asked int
	sent          int
}

var errAway = errors.New("the group is away")

func newSplitting(d dice, m *model, q storage.Query, groups int) *splitting {
	s := &splitting{d: d, m: m, q: q}
	for i := range groups {
		s.groups = append(s.groups, cluster.Slots(cluster.Slot(i*cluster.NumSlots/groups),
			cluster.Slot((i+1)*cluster.NumSlots/groups-1)))
	}
	s.known = s.groups
	return s
}

func (s *splitting) Key(k *[]byte) []byte { return *k }

func (s *splitting) Divide(slots cluster.SlotSet) (parts []cluster.SlotSet) {
	for _, g := range s.known {
		if g.Overlaps(slots) {
			parts = append(parts, g.Intersect(slots))
		}
	}
	return parts
}

func (s *splitting) Ask(
	ctx context.Context, slots cluster.SlotSet, r storage.Range, limit int,
) (a Answer[[]byte], _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.asked++; s.asked == s.failAt {
		return a, errAway
	}
	if s.splitOneIn > 0 && s.d.IntN(s.splitOneIn) == 0 && len(s.groups) < 20 {
		first, last := s.d.run()
		i, moved := s.d.IntN(len(s.groups)), cluster.Slots(cluster.Slot(first), cluster.Slot(last))
		s.groups = append(slices.Clone(s.groups), s.groups[i].Intersect(moved))
		if s.groups[i] = s.groups[i].Minus(moved); s.d.IntN(2) == 0 {
			s.known = s.groups
		}
	}
	for first := range slots.All() {
		i := slices.IndexFunc(s.groups, func(g cluster.SlotSet) bool { return g.Has(first) })
		a.Slots = s.groups[i].Intersect(slots)
		break
	}
	q := KeyQuery{s.q, a.Slots}
	q.Range, q.Limit = r, limit
	p, err := ByKey(ctx, s.m, q)
	for _, e := range p.Entries {
		a.Items = append(a.Items, e.Key)
	}
	a.Cursor, s.sent = p.Cursor, s.sent+len(a.Items)
	return a, err
}

func (s *splitting) merge(t *testing.T, limit, page int) (got [][]byte, err error) {
	q := MergeQuery{Range: s.q.Range, Reverse: s.q.Reverse, Limit: limit, Page: page}
	err = Merge(t.Context(), s, q, func(keys [][]byte) bool {
		got = append(got, keys...)
		return true
	})
	return got, err
}

func TestMergeWhileGroupsSplit(t *testing.T) {
	d := newDice(t)
	for range testkit.BySize(100, 50, 3000) {
		m := d.model()
		m.state = storage.IndexReady
		s := newSplitting(d, m, d.query(), 1+d.IntN(4))
		s.splitOneIn = 1 + d.IntN(5)
		limit := []int{math.MaxInt, 1 + d.IntN(50)}[d.IntN(2)]
		want := m.want(s.q.Range, cluster.AllSlots(), s.q.Reverse)
		want = want[:min(limit, len(want))]
		if got, err := s.merge(t, limit, 1+d.IntN(30)); !slices.EqualFunc(got, want, bytes.Equal) {
			t.Fatalf("%+v: %v\n%q, want\n%q", s.q, err, got, want)
		}
	}
}

// What was yielded before an error must be a prefix of the result, or After would skip keys.
func TestMergeThatFails(t *testing.T) {
	d, m := newDice(t), newModel(keysOf("k%03d", 200), nil)
	for failAt := 1; failAt < 20; failAt++ {
		s := newSplitting(d, m, page("k", 0), 3)
		s.failAt = failAt
		got, err := s.merge(t, math.MaxInt, 8)
		if !errors.Is(err, errAway) || !slices.EqualFunc(got, m.index[:len(got)], bytes.Equal) {
			t.Errorf("request %d fails: %q, %v", failAt, got, err)
		}
	}
}

func TestCostOfAMerge(t *testing.T) {
	d, spread := newDice(t), newModel(keysOf("k%04d", 4000), nil)
	for _, c := range []struct {
		m                      *model
		groups, limit          int
		mostAsked, mostEntries int
	}{
		{spread, 1, 10, 1, 10},
		{spread, 4, 10, 4, 40},
		{spread, 64, 10, 64, 64 * 4},
		{spread, 4, math.MaxInt, 24, 4000},
		{newModel(keysOf("k{a}%04d", 4000), nil), 64, math.MaxInt, 64 + 22, 4000},
	} {
		s := newSplitting(d, c.m, page("k", 0), c.groups)
		if _, err := s.merge(t, c.limit, 256); err != nil || s.asked > c.mostAsked ||
			s.sent > c.mostEntries {
			t.Errorf("%d groups, limit %d: %d requests for %d entries: %v",
				c.groups, c.limit, s.asked, s.sent, err)
		}
	}
}
