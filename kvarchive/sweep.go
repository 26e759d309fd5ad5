package kvarchive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/wait"
)

var errForeignCut = errors.New("the store has a cut that this cluster has not made")

// plan is what a sweep knows of the holder. Later cuts only build on its chains, and their files
// are of later attempts. So a plan stays safe while the holder goes on, and after it was deposed.
type plan struct {
	timeline string
	last     manifest      // zero before the first cut
	chains   []chain       // that the next cut continues
	done     attempt       // none up to this one can become a cut any more
	maxGap   time.Duration // see overGaps
}

func (h *holder) keepSweeping(ctx context.Context) {
	every := min(max(h.Keep/10, h.Every), time.Hour)
	// A sweep lists the whole timeline, so failures bring it forward only so far.
	least := min(every, time.Minute)
	for wait.SleepOrWake(ctx, every-least+h.Every, h.untidy) == nil {
		p := h.plan.Load()
		if p == nil {
			continue
		}
		switch err := p.sweep(ctx, h.store, time.Now().Add(-h.Keep)); {
		case errors.Is(err, errForeignCut), errors.Is(err, errChainBroken):
			h.end(err) // the next holder finds that too, and begins anew
		case err != nil && ctx.Err() == nil:
			h.log.Warn("old cuts of the archive were not removed", "error", err)
		}
		_ = wait.Sleep(ctx, least)
	}
}

// inventory is what the store has of a timeline.
type inventory struct {
	kept, expired []cutName // by their numbers
	// files lacks most of those that kept cuts have written: there may be millions. It has all that
	// can be garbage, and all of the plan's chains.
	files  map[fileID]file
	needed []fileID // files that are needed, with all that they continue
}

// inspect lists the timeline. Each moment from the cutoff on is to stay restorable.
func (p *plan) inspect(ctx context.Context, s Store, cutoff time.Time) (in inventory, _ error) {
	cuts, err := p.listCuts(ctx, s)
	if err != nil {
		return in, err
	}
	cutoff = overGaps(cuts, cutoff, p.maxGap)
	keeps := map[attempt]bool{}
	for i, c := range cuts {
		if i == len(cuts)-1 || c.Time.After(cutoff) || cuts[i+1].Time.After(cutoff) {
			in.kept, keeps[c.Attempt] = append(in.kept, c), true
		} else {
			in.expired = append(in.expired, c)
		}
	}
	chains := map[cluster.GroupID]chain{}
	for _, c := range p.chains {
		chains[c.Group] = c
	}
	in.files = map[fileID]file{}
	for o, err := range s.List(ctx, filePrefix(p.timeline)) {
		if err != nil {
			return in, err
		}
		f, ok := parseFile(p.timeline, o)
		if !ok || !p.covers(f.attempt) {
			continue
		}
		inChain := chains[f.group].spans(f)
		if inChain || !keeps[f.attempt] {
			in.files[f.fileID] = f
		}
		if keeps[f.attempt] && inChain {
			in.needed = append(in.needed, f.fileID)
		} else if keeps[f.attempt] && !keeps[f.previous] {
			in.needed = append(in.needed, fileID{f.group, f.previous})
		}
	}
	return in, nil
}

// overGaps moves a cutoff back, so that no gap between two cuts counts for more than maxGap.
// Otherwise one holder whose clock is far ahead would delete all earlier cuts.
func overGaps(cuts []cutName, cutoff time.Time, maxGap time.Duration) time.Time {
	moved := cutoff
	for i := len(cuts) - 1; i > 0 && cuts[i].Time.After(moved); i-- {
		// A step back counts for nothing, so it makes up for the jump that it corrects.
		gap := cuts[i].Time.Sub(cuts[i-1].Time)
		moved = moved.Add(min(max(gap, 0), maxGap) - gap)
	}
	if moved.After(cutoff) {
		return cutoff
	}
	return moved
}

// covers reports whether an attempt is over.
func (p *plan) covers(a attempt) bool {
	return a.token < p.done.token || a.sameHolder(p.done) && a.count <= p.done.count
}

// listCuts returns the cuts up to the plan's last one, by their numbers.
func (p *plan) listCuts(ctx context.Context, s Store) (cuts []cutName, _ error) {
	for o, err := range s.List(ctx, cutsFolder+p.timeline+"/") {
		if err != nil {
			return nil, err
		}
		switch c, ok := parseCutName(o.Name); {
		case !ok, c.Number > p.last.Number && c.Attempt.sameHolder(p.done):
		case c.Number > p.last.Number, c.Number == p.last.Number && c.Attempt != p.last.Attempt:
			return nil, fmt.Errorf("%w: %s", errForeignCut, o.Name)
		default:
			cuts = append(cuts, c)
		}
	}
	slices.SortFunc(cuts, func(a, b cutName) int { return cmp.Compare(a.Number, b.Number) })
	for i := 1; i < len(cuts); i++ {
		if cuts[i].Number == cuts[i-1].Number {
			return nil, fmt.Errorf("%w: two have number %d", errForeignCut, cuts[i].Number)
		}
	}
	return cuts, nil
}

var errChainBroken = errors.New("somebody has changed the files of the last cut")

// sweep deletes expired cuts, and the files that no cut needs.
func (p *plan) sweep(ctx context.Context, s Store, cutoff time.Time) error {
	in, err := p.inspect(ctx, s, cutoff)
	if err != nil {
		return err
	}
	for _, c := range p.chains {
		if _, err := c.resolve(in.files); err != nil {
			return fmt.Errorf("%w: %w", errChainBroken, err)
		}
	}
	for _, c := range in.expired {
		if err := s.Delete(ctx, c.object()); err != nil {
			return err
		}
	}
	inherited, err := p.inherited(ctx, s, in.kept)
	if err != nil {
		return err
	}
	for _, id := range append(in.needed, inherited...) {
		for f, ok := in.files[id]; ok; f, ok = in.files[fileID{f.group, f.previous}] {
			delete(in.files, f.fileID)
		}
	}
	for _, f := range in.files {
		if err := s.Delete(ctx, f.object(p.timeline)); err != nil {
			return err
		}
	}
	return nil
}

// inherited returns the last files of the chains that the kept cuts may have from other cuts. A cut
// has each chain from the cut before it, or has written its last file itself. So only a cut whose
// predecessor is not kept has to be read.
func (p *plan) inherited(ctx context.Context, s Store, kept []cutName) (ids []fileID, _ error) {
	chains := slices.Clone(p.last.Chains)
	for i, c := range kept {
		if c.Number == p.last.Number || i > 0 && kept[i-1].Number == c.Number-1 {
			continue
		}
		m, err := readManifest(ctx, s, c.object())
		if err != nil {
			return nil, err // if it is damaged, all files stay until it has expired
		}
		chains = append(chains, m.Chains...)
	}
	for _, c := range chains {
		ids = append(ids, fileID{c.Group, c.Last})
	}
	return ids, nil
}
