package kvarchive

import (
	"context"
	"slices"
)

// Any one answer of a store may be wrong: a gateway says 404 for a second, a download has a flipped
// bit, a list lacks a name. So a cut whose manifest a sweep cannot read, or that the ledger has and
// the list lacks, is not gone. It is unknown, and may need any file of its time.
//
// While a cut is unknown, the sweep deletes only what it can prove that cut not to need. The proof
// rests on this: a file that one cut has dropped is in no later cut. So if a known cut lacks a file
// that a cut on one side of it has, then no cut on its other side has that file.

// findGarbage returns the objects that no kept cut can need, with manifests before their files. It
// also fills the inventory.
func (s *sweep) findGarbage(ctx context.Context, listed, kept []cutName) ([]string, error) {
	needed, err := s.filesOf(ctx, kept)
	if err != nil {
		return nil, err
	}
	needed.add(s.last.Chains)
	removed, allKnown := s.removableCuts(listed, kept)
	var dropped runSet
	if !allKnown {
		dropped, err = s.filesOf(ctx, removed)
		if err != nil {
			return nil, err
		}
	}
	var garbage []string
	for _, c := range removed {
		garbage = append(garbage, c.object())
		if len(kept) > 0 && c.Number < kept[0].Number {
			s.expired = max(s.expired, c.Number+1)
		}
	}
	for o, err := range s.store.List(ctx, filePrefix(s.timeline)) {
		if err != nil {
			return nil, err
		}
		f, ok := parseFile(s.timeline, o.Name)
		single := run{file: f, Files: 1}
		switch {
		case !ok:
		case needed.holds(single):
			s.files.add(f, o.Size)
		case s.covers(f) && (allKnown || dropped.holds(single)):
			garbage = append(garbage, o.Name)
		}
	}
	s.files.sort()
	return garbage, nil
}

// filesOf returns the files that some cuts need, as far as their manifests can be read.
func (s *sweep) filesOf(ctx context.Context, cuts []cutName) (runSet, error) {
	files := runSet{}
	err := s.eachStretch(ctx, cuts, func(m manifest, _ int) { files.add(m.Chains) })
	return files, err
}

// removableCuts returns the listed cuts that are not kept, except for those that no known and kept
// cut separates from an unknown one. It also reports whether all cuts are known. The sweep has read
// the manifests of the kept stretches.
func (s *sweep) removableCuts(listed, kept []cutName) (removed []cutName, allKnown bool) {
	if n := len(listed); n == 0 || listed[n-1].Number != s.last.Number {
		listed = append(slices.Clip(listed), s.last.cutName)
		kept = append(slices.Clip(kept), s.last.cutName)
	}
	var row []cutName // that are not kept, since the last cut that is known and kept
	rowIsClear := true
	allKnown = true
	next := uint64(1)
	for _, c := range listed {
		_, stays := slices.BinarySearchFunc(kept, c.Number, byNumber)
		isUnknown := stays && s.isUnreadable(c)
		if isUnknown || (c.Number > next && s.expectsAny(next, c.Number-1)) {
			rowIsClear = false
			allKnown = false
		}
		next = c.Number + 1
		switch {
		case !stays:
			row = append(row, c)
		case !isUnknown:
			if rowIsClear {
				removed = append(removed, row...)
			}
			row = nil
			rowIsClear = true
		}
	}
	return removed, allKnown
}
