package explore

import "hash/maphash"

// pageSize is how many states are allocated at once. A state never moves.
const pageSize = 256

// set numbers states in the order in which they come. A map would hold each state a second time,
// and copy it whenever it grows.
type set[S comparable] struct {
	seed  maphash.Seed
	pages []*[pageSize]S
	count int32
	cells []cell // open addressing; the length is a power of two
}

type cell struct {
	hash uint32
	id   int32 // 1 + the number of the state, or 0 if the cell is free
}

func newSet[S comparable]() *set[S] {
	return &set[S]{seed: maphash.MakeSeed(), cells: make([]cell, 4*pageSize)}
}

func (s *set[S]) at(id int32) *S { return &s.pages[id/pageSize][id%pageSize] }

// add returns the number of a state, and whether it is new.
func (s *set[S]) add(state *S) (id int32, fresh bool) {
	hash, mask := uint32(maphash.Comparable(s.seed, *state)), uint32(len(s.cells)-1)
	i := hash & mask
	for ; s.cells[i].id != 0; i = (i + 1) & mask {
		if c := s.cells[i]; c.hash == hash && *s.at(c.id - 1) == *state {
			return c.id - 1, false
		}
	}
	id = s.count
	if id%pageSize == 0 {
		s.pages = append(s.pages, new([pageSize]S))
	}
	*s.at(id), s.cells[i] = *state, cell{hash, id + 1}
	s.count++
	if 2*int(s.count) > len(s.cells) {
		s.grow()
	}
	return id, true
}

func (s *set[S]) grow() {
	old := s.cells
	s.cells = make([]cell, 2*len(old))
	mask := uint32(len(s.cells) - 1)
	for _, c := range old {
		if c.id == 0 {
			continue
		}
		i := c.hash & mask
		for s.cells[i].id != 0 {
			i = (i + 1) & mask
		}
		s.cells[i] = c
	}
}
