package rawqueue

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
)

// This file counts the jobs of lanes by their keys, so it reads no values.

// CountLanes is Count for each lane, with the jobs that have none under "". It is for a selection
// of all lanes. The count of a lane stops at MaxCount. more reports that lanes may be missing.
func (s Selection) CountLanes(
	ctx context.Context, n *kv.Node,
) (counts map[Lane]int, more bool, _ error) {
	prefixes := s.f.Kinds()
	if s.f.Tab() == TabFailing {
		prefixes = []string{failing}
	}
	counts = map[Lane]int{}
	for _, prefix := range prefixes {
		if slices.Contains([]string{waiting, newWaiting, running, newRunning, dead}, prefix) {
			count, err := n.Count(ctx, s.q.Key(prefix), kv.Limit(MaxCount))
			if err != nil {
				return nil, false, err
			}
			counts[""] = min(counts[""]+count, MaxCount)
			continue
		}
		isCut, err := s.q.countLanesOf(ctx, n, prefix, counts)
		if err != nil {
			return nil, false, err
		}
		more = more || isCut
	}
	return counts, more, nil
}

// countLanesOf adds the keys with a prefix to counts. If a page of keys ends within a lane whose
// keys lie together, it has that lane counted where it is stored, and goes on behind it. So the
// many jobs of one lane hide no other's.
func (q Queue) countLanesOf(
	ctx context.Context, n *kv.Node, prefix string, counts map[Lane]int,
) (more bool, _ error) {
	var after []byte
	for range MaxCount / maxPage {
		var page []string
		for it, err := range n.Scan(ctx, q.Key(prefix), kv.KeysOnly(), kv.After(after),
			kv.Limit(maxPage)) {
			if err != nil {
				return false, err
			}
			page = append(page, q.QueueKey(it.Key))
		}
		isLast := len(page) < maxPage
		if !isLast {
			last := page[len(page)-1]
			after = q.Key(last)
			lane := laneOfID(IDOf(last))
			if keys := lane.in(prefix); strings.HasPrefix(last, keys) {
				count, err := n.Count(ctx, q.Key(keys), kv.Limit(MaxCount))
				if err != nil {
					return false, err
				}
				counts[lane] += count
				page = slices.DeleteFunc(page,
					func(qkey string) bool { return strings.HasPrefix(qkey, keys) })
				after = q.Key(keys + "\xff")
			}
		}
		for _, qkey := range page {
			counts[laneOfID(IDOf(qkey))]++
		}
		if isLast {
			return false, nil
		}
	}
	return true, nil
}

// LaneStats returns Due, Overdue and Incompatible for the lanes of the selection.
func (s Selection) LaneStats(ctx context.Context, n *kv.Node) (Stats, error) {
	f := s.q.newFigures(ctx, n)
	for _, l := range s.lanes {
		notDue := s.q.Key(l.in(laneWaiting) + dueText(f.now.Add(time.Microsecond)))
		f.count(&f.Due, l.in(laneWaiting), kv.Between(nil, notDue))
		f.count(&f.Overdue, overdue+l.in(laneRunning))
		f.count(&f.Incompatible, l.in(incompatible))
	}
	return f.Stats, f.err
}

// FirstFinished is the cursor of Candidates from which on they are the records of finished jobs.
// LastCursor is behind all jobs.
const FirstFinished, LastCursor = "z/", "~"
