package kvtable

import (
	"container/heap"
	"iter"
	"slices"
	"sort"
	"strings"

	"github.com/hessonite/kv"
)

// This file merges the places under several prefixes by their rests.

// prefixSet has prefixes as they are stored, in their order. None begins with another.
type prefixSet []string

func newPrefixSet(prefixes []string) (set prefixSet) {
	for _, prefix := range slices.Sorted(slices.Values(prefixes)) {
		if len(set) == 0 || !strings.HasPrefix(prefix, set[len(set)-1]) {
			set = append(set, prefix)
		}
	}
	return set
}

// of returns the prefix of a place, or "".
func (set prefixSet) of[S string | []byte](place S) string {
	if i := set.search(place); i >= 0 {
		return set[i]
	}
	return ""
}

// has reports whether a place has one of the prefixes, which may be "".
func (set prefixSet) has[S string | []byte](place S) bool { return set.search(place) >= 0 }

// search returns the position of a place's prefix, or -1.
func (set prefixSet) search[S string | []byte](place S) int {
	i := 0
	if len(set) != 1 {
		i = sort.Search(len(set), func(i int) bool { return set[i] > string(place) }) - 1
	}
	if i < 0 || !hasPrefix(place, set[i]) {
		return -1
	}
	return i
}

// rankIn returns the text by which a place sorts in a merge: its rest, and then its prefix. No part
// has a zero byte.
func rankIn(prefix, place string) string { return place[len(prefix):] + "\x00" + prefix }

// under returns the places of a merged span that have one of its prefixes, as a plain span.
func (s span) under(prefix string) span {
	lowestAt := func(rank string) string { // the lowest place whose rank is not below that
		rest, other, _ := strings.Cut(rank, "\x00")
		if prefix < other {
			rest += "\x00"
		}
		return prefix + rest
	}
	plain := span{prefix: prefix + s.prefix, from: lowestAt(s.from), reverse: s.reverse}
	if s.to != "" {
		plain.to = lowestAt(s.to)
	}
	return plain
}

// mergeKeys is about how many keys a merge asks for at a time, under all its prefixes together.
const mergeKeys = 8192

// merge is a heap of the branches that have keys waiting.
type merge struct {
	span
	r        kv.Reader
	base     string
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
	left   span // behind the items
	items  []kv.Item
	rank   string // of the first item
	size   int    // of the next request
	ended  bool
}

// merged yields the keys of a span that has several prefixes. The caller expects to stop after want
// of them, and that many take one round of requests, unless they are thousands.
func (s span) merged(
	r kv.Reader, base string, option kv.ScanOption, want int,
) iter.Seq2[kv.Item, error] {
	return func(yield func(kv.Item, error) bool) {
		for m := s.newMerge(r, base, option, want); ; {
			if it, err := m.next(); err != nil {
				yield(kv.Item{}, err)
				return
			} else if it == nil || !yield(*it, nil) {
				return
			}
		}
	}
}

func (s span) newMerge(r kv.Reader, base string, option kv.ScanOption, want int) *merge {
	m := &merge{span: s, r: r, base: base, option: option, least: max(mergeKeys/len(s.among), 4)}
	if want > 0 {
		m.least = min(m.least, want)
	}
	for _, prefix := range s.among {
		if left := s.under(prefix); !left.isEmpty() {
			m.all = append(m.all, &branch{prefix: prefix, left: left, size: m.least})
		}
	}
	return m
}

// next returns the next key, or nil at the end and with an error.
func (m *merge) next() (_ *kv.Item, err error) {
	if !m.hasAsked {
		err = m.refill()
	} else if len(m.waiting) > 0 {
		b := m.waiting[0]
		switch b.items = b.items[1:]; {
		case len(b.items) > 0:
			b.rank = m.rankOfFirst(b)
			heap.Fix(m, 0)
		case b.ended:
			heap.Pop(m)
		default:
			err = m.refill()
		}
	}
	if err != nil || len(m.waiting) == 0 {
		return nil, err
	}
	return &m.waiting[0].items[0], nil
}

// refill asks for more keys in all branches that are running low. One that has run dry asks for
// twice as many as before, as long as memory allows.
func (m *merge) refill() error {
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
		} else if len(b.items) > 0 || held > 4*mergeKeys {
			b.size = m.least
		} else if m.hasAsked {
			b.size = min(2*b.size, mergeKeys)
		}
		low, prefixes = append(low, b), append(prefixes, []byte(m.base+b.left.prefix))
		opts = append(opts, b.left.options(m.base, m.option, kv.Limit(b.size)))
	}
	found, err := doorOf(m.r).ScanMany(prefixes, opts, &m.series)
	m.hasAsked = true
	if err != nil {
		return err
	}
	for i, b := range low {
		if b.items, b.ended = append(b.items, found[i]...), len(found[i]) < b.size; !b.ended {
			b.left = b.left.after(string(b.items[len(b.items)-1].Key[len(m.base):]))
			b.ended = b.left.isEmpty()
		}
	}
	m.waiting = m.waiting[:0]
	for _, b := range m.all {
		if len(b.items) > 0 {
			b.rank, m.waiting = m.rankOfFirst(b), append(m.waiting, b)
		}
	}
	heap.Init(m)
	return nil
}

func (m *merge) rankOfFirst(b *branch) string {
	return rankIn(b.prefix, string(b.items[0].Key[len(m.base):]))
}

func (m *merge) Len() int           { return len(m.waiting) }
func (m *merge) Less(i, j int) bool { return m.waiting[i].rank < m.waiting[j].rank != m.reverse }
func (m *merge) Swap(i, j int)      { m.waiting[i], m.waiting[j] = m.waiting[j], m.waiting[i] }
func (m *merge) Push(b any)         { m.waiting = append(m.waiting, b.(*branch)) }

func (m *merge) Pop() any {
	last := m.waiting[len(m.waiting)-1]
	m.waiting = m.waiting[:len(m.waiting)-1]
	return last
}
