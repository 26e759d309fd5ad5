package cache

import (
	"bytes"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
)

// View is the cache at one moment. Commits wait until it is closed, so its holder must not block.
// The entries that it returns share the cache's memory until then. The zero View knows nothing.
type View struct {
	Stamp
	tree *tree
	near *leaf
}

// Stamp is the moment of a View. The zero Stamp is never valid.
type Stamp struct {
	cache   *Entries
	version uint64
}

// Valid reports whether the engine's data has changed only by the log since that moment.
func (s Stamp) Valid() bool { return s.cache != nil && s.cache.floor.Load() <= s.version }

// View returns the zero View while the cache is suspended.
func (c *Entries) View() View {
	c.mu.RLock()
	if !c.on {
		c.mu.RUnlock()
		return View{}
	}
	return View{Stamp: Stamp{c, c.version}, tree: c.tree}
}

// Close ends the view. Its Stamp can still be used.
func (v *View) Close() {
	if v.cache != nil {
		v.cache.mu.RUnlock()
	}
}

// Get returns the entry of a key in the detail that is wanted, or the detail Absent or Nothing.
func (v *View) Get(slot cluster.Slot, key []byte, want Detail) (storage.Entry, Detail) {
	if v.tree == nil || !holds(slot, key) {
		return storage.Entry{}, Nothing
	}
	p, found := v.tree.find(key, v.near)
	v.near = p.leaf
	if !found || p.mark().detail() < want {
		return storage.Entry{}, Nothing
	}
	p.touch()
	if p.mark().detail() == Absent {
		return storage.Entry{}, Absent
	}
	return p.mark().entry(want), want
}

// RecentState returns the state of a key that was read a moment ago. It mostly returns KindUnknown
// for other keys, because it does not search the tree. So it costs next to nothing if it fails.
func (v *View) RecentState(slot cluster.Slot, key []byte) layout.State {
	if v.tree == nil || !holds(slot, key) {
		return layout.State{}
	}
	m := v.tree.hints.place(v.tree.hints.of(key)).markIfAny()
	if m == nil || !bytes.Equal(m.key(), key) {
		return layout.State{}
	}
	switch m.detail() {
	case Absent:
		return layout.State{Kind: layout.KindNone}
	case Value:
		e := m.entry(Value)
		return layout.StateOf(&e)
	default:
		return layout.State{}
	}
}

// maxWalk is the most marks that a reader passes under the lock, because commits wait meanwhile.
// A page also has marks at its bounds.
const maxWalk = MaxRead + 16

// Walk calls f with the live entries of a range, in order and in the detail that is wanted. It
// reports whether f has returned false, or has had them all. Otherwise rest is the part of the range
// of which the cache knows too little, or which lies behind maxWalk marks.
func (v *View) Walk(
	r storage.Range, reverse bool, want Detail, f func(storage.Entry) bool,
) (rest storage.Range, ended bool) {
	w := walk{want: want, f: func(m mark) bool { return f(m.entry(want)) }}
	return w.run(v.tree, r, reverse)
}

type walk struct {
	want Detail
	f    func(mark) bool
	// takes, if set, is offered each leaf within the range. f gets no entry of one that it takes.
	takes  func(*leaf) bool
	passed place // the last that f or takes has had
	ended  bool  // f has returned false
	marks  int   // that it has visited; a leaf that was taken counts as one
}

func (w *walk) run(t *tree, r storage.Range, reverse bool) (rest storage.Range, ended bool) {
	switch {
	case t == nil:
	case reverse:
		ended = w.descend(t, &r)
	default:
		ended = w.ascend(t, &r)
	}
	if !ended && w.passed.leaf != nil {
		r = r.After(bytes.Clone(w.passed.mark().key()), reverse)
	}
	return r, ended
}

// visit passes a mark of the range, and reports whether the walk goes on.
func (w *walk) visit(p place) bool {
	m := p.mark()
	w.marks++
	switch d := m.detail(); {
	case w.marks > maxWalk:
		return false
	case !d.lives() || record.LooksHidden(m.key()):
		return d != Nothing && !record.LooksHidden(m.key()) || m.whole()
	case d < w.want:
		return false
	}
	w.passed, w.ended = p, !w.f(m)
	return !w.ended
}

func (w *walk) takeLeaf(l *leaf) bool {
	if w.takes == nil || w.marks >= maxWalk || !w.takes(l) {
		return false
	}
	w.marks++
	w.passed = place{l, len(l.ends) - 1}
	l.touch(1<<len(l.ends) - 1)
	return true
}

func (w *walk) ascend(t *tree, r *storage.Range) (ended bool) {
	p := t.floor(r.From)
	p.touch()
	if bytes.Equal(p.mark().key(), r.From) && !w.visit(p) {
		return w.ended
	}
	var within *leaf // all its keys are below the end of the range
	for p.mark().whole() {
		next, more := p.after()
		if !more {
			return true
		}
		p = next
		for p.i == 0 && p.next != nil && bytes.Compare(p.next.from, r.To) <= 0 {
			within = p.leaf
			if !w.takeLeaf(p.leaf) {
				break
			}
			p.leaf = p.next
		}
		p.touch()
		if p.leaf != within && r.To != nil && bytes.Compare(p.mark().key(), r.To) >= 0 {
			return true
		}
		if !w.visit(p) {
			break
		}
	}
	return w.ended
}

func (w *walk) descend(t *tree, r *storage.Range) (ended bool) {
	p := t.last()
	if r.To != nil {
		above, found := t.find(r.To, nil)
		p = above.before()
		if found {
			above.touch()
		}
	}
	for ; p.mark().whole(); p = p.before() {
		p.touch()
		order := bytes.Compare(p.mark().key(), r.From)
		if order >= 0 && !w.visit(p) {
			break
		}
		if order <= 0 {
			return true
		}
	}
	return w.ended
}
