package kvarchive

import (
	"cmp"
	"context"
	"slices"

	"github.com/hessonite/kv/internal/survey"
)

// A sweep lists all objects anyway. So it also finds out which kept cuts lack a file, or have one
// of the wrong size. The last cut of a stretch needs all files of the others. While nothing is
// wrong, the sweep thus reads one manifest for each stretch.

// inventory has the sizes of the files that a list has shown, by their series.
type inventory map[file][]listedFile

type listedFile struct {
	count uint64
	size  int64
}

func (in inventory) add(f file, size int64) {
	in[f.series()] = append(in[f.series()], listedFile{f.Attempt.count, size})
}

func (in inventory) sort() {
	for _, files := range in {
		slices.SortFunc(files, func(a, b listedFile) int { return cmp.Compare(a.count, b.count) })
	}
}

// audit counts the lost moments, and notes what the last cut lacks.
func (s *sweep) audit(ctx context.Context, listed, kept []cutName) error {
	if s.last.Number == 0 {
		return nil
	}
	// The holder has the last manifest, and stores it again if it is lost.
	if n := len(listed); n == 0 || listed[n-1].Number != s.last.Number {
		listed = append(slices.Clip(listed), s.last.cutName)
		kept = append(slices.Clip(kept), s.last.cutName)
		if _, err := readManifest(ctx, s.store, s.last.object()); s.whole && isLost(err) {
			s.missing = append(s.missing, damage{cut: s.last.Number, err: err})
		}
	}
	s.missing = append(s.missing, s.faultsOf(ctx, s.last)...)
	var stretches [][]cutName
	if err := s.eachStretch(ctx, kept, func(m manifest, first int) {
		if len(s.faultsOf(ctx, m)) > 0 {
			last, _ := slices.BinarySearchFunc(kept, m.Number, byNumber)
			stretches = append(stretches, kept[first:last+1])
		}
	}); err != nil {
		return err
	}
	var broken []span
	for _, cuts := range stretches {
		first, err := s.firstBroken(ctx, cuts)
		if err != nil {
			return err
		}
		broken = append(broken, span{From: first.Number, To: cuts[len(cuts)-1].Number,
			Cause: survey.Text(s.faultsOf(ctx, first)[0].err)})
	}
	s.reconcile(listed, kept, append(broken, s.changed...))
	return nil
}

// firstBroken searches a stretch whose last cut is broken. It tries the first cut, and then halves.
func (s *sweep) firstBroken(ctx context.Context, cuts []cutName) (manifest, error) {
	for at := 0; len(cuts) > 1; at = (len(cuts) - 1) / 2 {
		switch m, err := s.manifest(ctx, cuts[at]); {
		case err != nil:
			return m, err
		case m.Number == 0:
			cuts = slices.Concat(cuts[:at], cuts[at+1:])
		case len(s.faultsOf(ctx, m)) > 0:
			cuts = cuts[:at+1]
		default:
			cuts = cuts[at+1:]
		}
	}
	return s.manifest(ctx, cuts[0])
}

// faultsOf returns the first fault of each chain of a cut.
func (s *sweep) faultsOf(ctx context.Context, m manifest) (found []damage) {
	for _, c := range m.Chains {
		for _, r := range c.Runs {
			if d := s.faultOf(ctx, r); d.err != nil {
				found = append(found, d)
				break
			}
		}
	}
	return found
}

func (s *sweep) faultOf(ctx context.Context, r run) damage {
	listed := s.files[r.series()]
	total := int64(0)
	allListed := true
	i, _ := slices.BinarySearchFunc(listed, r.Attempt.count,
		func(f listedFile, count uint64) int { return cmp.Compare(f.count, count) })
	for f := range r.all() {
		if i < len(listed) && listed[i].count == f.Attempt.count {
			total, i = total+listed[i].size, i+1
			continue
		}
		err, asked := s.unlisted[f]
		if !asked { // the list may be late
			_, err = readSize(ctx, s.store, f.object(s.timeline), 0)
			s.unlisted[f] = err
		}
		allListed = false
		if isLost(err) {
			return damage{files: run{file: f, Files: 1}, err: err}
		}
	}
	if allListed && total != r.Stored {
		return damage{files: r, err: r.errChanged(s.timeline)}
	}
	return damage{}
}
