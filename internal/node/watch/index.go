package watch

import "iter"

// prefixIndex finds the watches that a key concerns, at a cost that does not grow with the number
// of the others. The zero value is empty. A loop over it may remove the watch that it has got.
type prefixIndex[W comparable] struct {
	byPrefix map[string]map[W]struct{}
	lengths  map[int]int // how many prefixes there are of each length
}

func (x *prefixIndex[W]) isEmpty() bool { return len(x.byPrefix) == 0 }

func (x *prefixIndex[W]) add(prefix []byte, w W) {
	if x.byPrefix == nil {
		x.byPrefix, x.lengths = map[string]map[W]struct{}{}, map[int]int{}
	}
	set := x.byPrefix[string(prefix)]
	if set == nil {
		set = map[W]struct{}{}
		x.byPrefix[string(prefix)] = set
		x.lengths[len(prefix)]++
	}
	set[w] = struct{}{}
}

// remove takes out a watch that was added.
func (x *prefixIndex[W]) remove(prefix []byte, w W) {
	set := x.byPrefix[string(prefix)]
	delete(set, w)
	if len(set) > 0 {
		return
	}
	delete(x.byPrefix, string(prefix))
	x.lengths[len(prefix)]--
	if x.lengths[len(prefix)] == 0 {
		delete(x.lengths, len(prefix))
	}
}

// of yields the watches whose prefix a key has.
func (x *prefixIndex[W]) of(key []byte) iter.Seq[W] {
	return func(yield func(W) bool) {
		for n := range x.lengths {
			if n > len(key) {
				continue
			}
			for w := range x.byPrefix[string(key[:n])] {
				if !yield(w) {
					return
				}
			}
		}
	}
}

func (x *prefixIndex[W]) all() iter.Seq[W] {
	return func(yield func(W) bool) {
		for _, set := range x.byPrefix {
			for w := range set {
				if !yield(w) {
					return
				}
			}
		}
	}
}
