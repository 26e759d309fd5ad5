package cache

import (
	"slices"
	"sort"
	"strings"
	"sync/atomic"

	"github.com/hessonite/kv/internal/clock"
)

const (
	// MaxGaps is how many ranges are remembered for a slot.
	MaxGaps = 64
	// MaxBorn is how many keys may come to life during a scan that still notes a range.
	MaxBorn = 1024
	// maxSplit is the longest list in which a new key splits its gap.
	maxSplit = 256
)

// Gap is a range of keys (with their slot) without a live key. to itself is not in it.
type Gap struct{ From, To string }

// GapList holds gaps in order. They neither overlap nor touch. Scans read a list without a lock, so
// it is replaced, and never changed.
type GapList []Gap

// SlotGaps is what is known about a slot that is watched.
type SlotGaps struct {
	Scans atomic.Int32 // that are running; it rises only under the content's lock
	Used  clock.Moment // when the last one began
	Limit int          // of the list's length; 0: MaxGaps

	// The content's lock protects the rest.
	List   GapList
	Births int      // counts the keys that have come to life
	Recent []string // the last of those keys; they are kept only for running scans
}

// End returns the end of the gap that contains the key, or nil.
func (l GapList) End(key []byte) []byte {
	i := sort.Search(len(l), func(i int) bool { return l[i].To > string(key) })
	if i == len(l) || l[i].From > string(key) {
		return nil
	}
	return []byte(l[i].To)
}

// Start returns the start of the gap that reaches up to the key, or nil.
func (l GapList) Start(key []byte) []byte {
	i := sort.Search(len(l), func(i int) bool { return l[i].To >= string(key) })
	if i == len(l) || l[i].From >= string(key) {
		return nil
	}
	return []byte(l[i].From)
}

// Add adds a gap, and joins it with those that it overlaps or touches.
func (g *SlotGaps) Add(n Gap) {
	if len(g.List) == max(g.Limit, MaxGaps) {
		g.List = nil
	}
	g.List = slices.DeleteFunc(slices.Clone(g.List), func(x Gap) bool {
		if x.To < n.From || n.To < x.From {
			return false
		}
		n = Gap{min(n.From, x.From), max(n.To, x.To)}
		return true
	})
	i, _ := slices.BinarySearchFunc(g.List, n.From,
		func(x Gap, from string) int { return strings.Compare(x.From, from) })
	g.List = slices.Insert(g.List, i, n)
}

// Born notes that a key has come to life.
func (g *SlotGaps) Born(key string) {
	g.Births++
	if len(g.Recent) == 2*MaxBorn {
		g.Recent = slices.Delete(g.Recent, 0, MaxBorn)
	}
	if g.Scans.Load() > 0 {
		g.Recent = append(g.Recent, key)
	} else {
		g.Recent = nil
	}
	i := sort.Search(len(g.List), func(i int) bool { return g.List[i].To > key })
	if i == len(g.List) || g.List[i].From > key {
		return
	}
	g.List = slices.Clone(g.List)
	// A long list would cost each birth too much. A later scan then finds the rest again.
	if rest := (Gap{key + "\x00", g.List[i].To}); rest.From < rest.To && g.canSplit() {
		g.List = slices.Insert(g.List, i+1, rest)
	}
	g.List[i].To = key
	if key == g.List[i].From {
		g.List = slices.Delete(g.List, i, i+1)
	}
}

// canSplit leaves room in the list for the gaps that scans find.
func (g *SlotGaps) canSplit() bool { return len(g.List) < min(max(g.Limit, MaxGaps)/2, maxSplit) }

// BornUnseen notes that keys have come to life, and that it is not known which.
func (g *SlotGaps) BornUnseen() {
	g.Births++
	g.List, g.Recent = nil, nil
}

// BornSince returns the keys that have come to life since g.births was births, if all are known.
func (g *SlotGaps) BornSince(births int) (keys []string, known bool) {
	first := len(g.Recent) - (g.Births - births)
	if first < 0 {
		return nil, false
	}
	return g.Recent[first:], true
}
