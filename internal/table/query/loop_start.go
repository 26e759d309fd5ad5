package query

import (
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/bulkread"
)

// This file keeps a loop that continues on a later snapshot from meeting the records that were
// inserted since its start. Before its first record, the loop notes where the logs end.
// Each record tells an LSN at which it existed: see format.Record.ExistedAt.

// loopStart is the place in the logs at which a loop has started.
type loopStart struct {
	ends  []logEnd
	slots cluster.SlotSet // that the ends cover
	// isCertain says that all writers note since when a record exists. Otherwise a record that
	// looks new may only have been updated.
	isCertain bool
}

// logEnd is where the log of some slots ended when a loop started.
type logEnd struct {
	slots   cluster.SlotSet
	version kv.Version
	// hasSurvived says that the version is known to be in the history of the present snapshot. If a
	// failover has dropped it, other writes have got the same LSNs.
	hasSurvived bool
}

// note adds the log's end for each slot that a snapshot has pinned, unless it has one already. A
// later snapshot pins further slots if the loop has left its partition.
func (s *loopStart) note(snapshot kv.Reader) {
	door := table.DoorOf(snapshot)
	if s.ends == nil {
		s.isCertain = hook.Has(door.Node(), feature.CreationLSNs)
	}
	for pinned, version := range door.(hook.Pinned).LogEnds {
		if added := pinned.Minus(s.slots); !added.IsEmpty() {
			s.ends = append(s.ends, logEnd{slots: added, version: version})
			s.slots = s.slots.Union(added)
		}
	}
}

// resume prepares for a later snapshot.
func (s *loopStart) resume() {
	for i := range s.ends {
		s.ends[i].hasSurvived = false
	}
}

// endOf returns the log's end for a key, or nil if that is not known.
func (s *loopStart) endOf(key []byte) *logEnd {
	slot := cluster.KeySlot(key)
	for i := range s.ends {
		if s.ends[i].slots.Has(slot) {
			return &s.ends[i]
		}
	}
	return nil
}

// isNew reports whether an entry holds a record that was inserted since the plan's loop started.
func (p *plan) isNew(it kv.Item) (bool, error) {
	if p.start == nil || !it.Exists() {
		return false, nil
	}
	end := p.start.endOf(it.Key)
	if end == nil {
		return false, nil
	}
	// A record that was written up to the end is old, whatever a failover has dropped after it.
	isOfSameLog := it.Version.Group() == end.version.Group() &&
		it.Version.Epoch() <= end.version.Epoch()
	if isOfSameLog && it.Version.LSN() <= end.version.LSN() {
		return false, nil
	}
	if !end.hasSurvived {
		if err := table.DoorOf(p.r).(hook.Pinned).HasSurvived(it.Key, end.version); err != nil {
			return false, err
		}
		end.hasSurvived = true
	}
	rec, err := p.table.Parse(it)
	if err != nil {
		return false, err
	}
	if rec.ExistedAt() <= end.version.LSN() {
		return false, nil
	}
	if !p.start.isCertain {
		return false, fmt.Errorf("%w: a loop over %s has lost its snapshot, and until the upgrade "+
			"of Hessonite is final it cannot tell which records are new; run it again",
			kv.ErrVersionGone, p.table.Title())
	}
	return true, nil
}

// readValues is bulkread.Values for the keys of records. In a loop that continues on a later
// snapshot, a record that was inserted since the start has no value.
func (p *plan) readValues(
	count int, key func(dst []byte, i int) []byte, f func(i int, value []byte, expiresAt int64) bool,
) (cached, fromDisk int, _ error) {
	if p.start == nil {
		return bulkread.Values(p.r, count, key, f)
	}
	keys := make([][]byte, count)
	for i := range keys {
		keys[i] = key(nil, i)
	}
	requests := bulkread.NewRequests(p.r) // only items have versions
	for done := 0; done < count; {
		items, err := requests.Next(keys[done:])
		if err != nil {
			return 0, 0, err
		}
		for _, it := range items {
			isNew, err := p.isNew(it)
			if err != nil {
				return 0, 0, err
			}
			if isNew {
				it.Value = nil
			}
			if !f(done, it.Value, 0) {
				return 0, 0, nil
			}
			done++
		}
	}
	return 0, 0, nil
}
