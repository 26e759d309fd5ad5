package table

import (
	"container/heap"
	"iter"
	"slices"
	"sort"
	"strings"

	"github.com/hessonite/kv"
)

// This file merges the places under several prefixes by their rests.

// PrefixSet has prefixes as they are stored, in their order. None begins with another.
type PrefixSet []string

// NewPrefixSet sorts prefixes, and leaves out each that begins with another.
func NewPrefixSet(prefixes []string) (set PrefixSet) {
	for _, prefix := range slices.Sorted(slices.Values(prefixes)) {
		if len(set) == 0 || !strings.HasPrefix(prefix, set[len(set)-1]) {
			set = append(set, prefix)
		}
	}
	return set
}

// Of returns the prefix of a place, or "".
func (set PrefixSet) Of[S string | []byte](place S) string {
	if i := set.search(place); i >= 0 {
		return set[i]
	}
	return ""
}

// Has reports whether a place has one of the prefixes, which may be "".
func (set PrefixSet) Has[S string | []byte](place S) bool { return set.search(place) >= 0 }

// search returns the position of a place's prefix, or -1.
func (set PrefixSet) search[S string | []byte](place S) int {
	i := 0
	if len(set) != 1 {
		i = sort.Search(len(set), func(i int) bool { return set[i] > string(place) }) - 1
	}
	if i < 0 || !HasPrefix(place, set[i]) {
		return -1
	}
	return i
}

// rankIn returns the text by which a place sorts in a merge: its rest, and then its prefix. No part
// has a zero byte.
func rankIn(prefix, place string) string { return place[len(prefix):] + "\x00" + prefix }

// Under returns the places of a merged span that have one of its prefixes, as a plain span.
func (s Span) Under(prefix string) Span {
	lowestAt := func(rank string) string { // the lowest place whose rank is not below that
		rest, other, _ := strings.Cut(rank, "\x00")
		if prefix < other {
			rest += "\x00"
		}
		return prefix + rest
	}
	plain := Span{Prefix: prefix + s.Prefix, From: lowestAt(s.From), Reverse: s.Reverse}
	if s.To != "" {
		plain.To = lowestAt(s.To)
	}
	return plain
}

// mergeKeys is about how many keys a merge asks for at a time, under all its prefixes together.
const mergeKeys = 8192

// Merge is a heap of the branches that have keys waiting.
type Merge struct {
	Span
	r        kv.Reader
	Base     string
	option   kv.ScanOption
	all      []*branch
	waiting  []*branch
	least    int  // that a branch asks for
	hasAsked bool // for the beginning of each branch
	series   int  // belongs to ScanMany
}

// branch is the scan under one prefix.
type branch struct {
	prefix string
	left   Span // behind the items
	items  []kv.Item
	rank   string // of the first item
	size   int    // of the next request
	ended  bool
}

// merged yields the keys of a span that has several prefixes. The caller expects to stop after want
// of them, and that many take one round of requests, unless they are thousands.
func (s Span) merged(
	r kv.Reader, base string, option kv.ScanOption, want int,
) iter.Seq2[kv.Item, error] {
	return func(yield func(kv.Item, error) bool) {
		m := s.NewMerge(r, base, option, want)
		for {
			it, err := m.Next()
			if err != nil {
				yield(kv.Item{}, err)
				return
			}
			if it == nil || !yield(*it, nil) {
				return
			}
		}
	}
}

// NewMerge returns the merge of a span that has several prefixes. It reads nothing before Next.
func (s Span) NewMerge(r kv.Reader, base string, option kv.ScanOption, want int) *Merge {
	m := &Merge{Span: s, r: r, Base: base, option: option, least: max(mergeKeys/len(s.Among), 4)}
	if want > 0 {
		m.least = min(m.least, want)
	}
	for _, prefix := range s.Among {
		left := s.Under(prefix)
		if !left.IsEmpty() {
			m.all = append(m.all, &branch{prefix: prefix, left: left, size: m.least})
		}
	}
	return m
}

// Next returns the next key, or nil at the end and with an error.
func (m *Merge) Next() (*kv.Item, error) {
	if err := m.advance(); err != nil {
		return nil, err
	}
	if len(m.waiting) == 0 {
		return nil, nil
	}
	return &m.waiting[0].items[0], nil
}

// advance drops the key that Next has returned last, and brings the next to the top of the heap.
func (m *Merge) advance() error {
	if !m.hasAsked {
		return m.refill()
	}
	if len(m.waiting) == 0 {
		return nil
	}
	b := m.waiting[0]
	b.items = b.items[1:]
	switch {
	case len(b.items) > 0:
		b.rank = m.rankOfFirst(b)
		heap.Fix(m, 0)
	case b.ended:
		heap.Pop(m)
	default:
		return m.refill()
	}
	return nil
}

// refill asks for more keys in all branches that are running low. One that has run dry asks for
// twice as many as before, as long as memory allows.
func (m *Merge) refill() error {
	held := 0
	for _, b := range m.all {
		held += len(b.items)
	}
	var low []*branch
	var prefixes [][]byte
	var opts [][]kv.ScanOption
	for _, b := range m.all {
		if b.ended || 2*len(b.items) >= m.least {
			continue
		}
		if len(b.items) > 0 || held > 4*mergeKeys {
			b.size = m.least
		} else if m.hasAsked {
			b.size = min(2*b.size, mergeKeys)
		}
		low = append(low, b)
		prefixes = append(prefixes, []byte(m.Base+b.left.Prefix))
		opts = append(opts, b.left.options(m.Base, m.option, kv.Limit(b.size)))
	}
	found, err := DoorOf(m.r).ScanMany(prefixes, opts, &m.series)
	m.hasAsked = true
	if err != nil {
		return err
	}
	for i, b := range low {
		b.items = append(b.items, found[i]...)
		if len(found[i]) < b.size {
			b.ended = true
			continue
		}
		last := b.items[len(b.items)-1]
		b.left = b.left.After(string(last.Key[len(m.Base):]))
		b.ended = b.left.IsEmpty()
	}
	m.waiting = m.waiting[:0]
	for _, b := range m.all {
		if len(b.items) > 0 {
			b.rank = m.rankOfFirst(b)
			m.waiting = append(m.waiting, b)
		}
	}
	heap.Init(m)
	return nil
}

func (m *Merge) rankOfFirst(b *branch) string {
	return rankIn(b.prefix, string(b.items[0].Key[len(m.Base):]))
}

// The methods below implement heap.Interface.

func (m *Merge) Len() int      { return len(m.waiting) }
func (m *Merge) Swap(i, j int) { m.waiting[i], m.waiting[j] = m.waiting[j], m.waiting[i] }
func (m *Merge) Push(b any)    { m.waiting = append(m.waiting, b.(*branch)) }

func (m *Merge) Less(i, j int) bool {
	isLower := m.waiting[i].rank < m.waiting[j].rank
	return isLower != m.Reverse
}

func (m *Merge) Pop() any {
	last := m.waiting[len(m.waiting)-1]
	m.waiting = m.waiting[:len(m.waiting)-1]
	return last
}
