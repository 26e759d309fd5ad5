package txn

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
)

// rangesPerScan is how many ranges of ScanMany count as one of MaxScans. So a run has at most a
// quarter of the ranges that a primary keeps.
const (
	rangesPerScan = 4
	maxRanges     = rangesPerScan * MaxScans
)

var errScans = fmt.Errorf("%w: a transaction has at most %d scans; instead of a query for each "+
	"prefix, ask for all with In, where %d count as one scan; instead of a Delete for each "+
	"record, call DeleteMany; or, if it only reads, use Snapshot",
	kverr.ErrTooLarge, MaxScans, rangesPerScan)

// ScanMany reads several ranges at the same time, each up to its limit. A series of calls shares
// series, which is 0 at first. In the later calls, each range goes on where an earlier one has
// ended. A primary joins the two, so that costs no scan. As one scan does, the whole series shows
// the writes that the run had made when it began.
func (tx *Tx) ScanMany(
	prefixes [][]byte, opts []request.ScanOptions, series *int, peek bool,
) ([][]request.Item, error) {
	if err := tx.enter(); err != nil {
		return nil, err
	}
	peek = peek && !tx.isSnapshot()
	found, away, err := tx.scanMany(prefixes, opts, series, peek)
	if !away {
		tx.leave()
	}
	if err != nil {
		return nil, tx.Spoil(err)
	}
	return found, nil
}

// prefetched is a scan whose stored entries are read before it runs.
type prefetched struct {
	*scanning
	read   pages
	stored [][]request.Item // page by page
	count  int              // of their items
}

func (tx *Tx) scanMany(
	prefixes [][]byte, opts []request.ScanOptions, series *int, peek bool,
) (found [][]request.Item, away bool, _ error) {
	if peek {
		if err := tx.beginPeek(); err != nil {
			return nil, false, err
		}
	}
	continues := *series > 0
	if !continues {
		*series = 1 + len(tx.writes.ops)
	}
	if !continues && !peek && !tx.isSnapshot() {
		if tx.ranges += len(prefixes); tx.ranges > maxRanges {
			return nil, false, errScans
		}
	}
	scans := make([]*prefetched, len(prefixes))
	for i, prefix := range prefixes {
		s, err := tx.newScan(prefix, &opts[i], true) // it is counted above
		if err != nil {
			return nil, false, err
		}
		s.ops = *series - 1
		scans[i] = &prefetched{scanning: s, read: s.readPages}
		s.peeks = peek
		if peek {
			scans[i].read = s.peekPages(bytes.Clone(prefix), opts[i])
		}
	}
	remote := scans
	for ; len(remote) > 0 && tx.local.on && !peek; remote = remote[1:] { // a copy is read in turn
		if err := remote[0].fetch(); err != nil {
			return nil, false, err
		}
	}
	// In two levels, so that groupsAtOnce squared are under way.
	if err := inParallel(slices.Collect(slices.Chunk(remote, groupsAtOnce)),
		func(some []*prefetched) error { return inParallel(some, (*prefetched).fetch) },
	); err != nil {
		return nil, false, err
	} else if err := tx.verify(); err != nil {
		return nil, false, err
	}
	found = make([][]request.Item, len(scans))
	for i, s := range scans {
		found[i] = make([]request.Item, 0, s.count)
		s.yield = func(it request.Item) bool {
			found[i] = append(found[i], it)
			return true
		}
		if err := s.run(func(_ int, take func([]request.Item) bool) error {
			for _, page := range s.stored {
				if !take(page) {
					break
				}
			}
			return nil
		}); err != nil {
			return nil, s.away, err
		}
	}
	return found, false, nil
}

func (s *prefetched) fetch() error {
	if s.q.IsEmpty() {
		return nil
	}
	// Each of the run's own deletions may hide a stored entry.
	return s.read(s.q.Limit+len(s.own), func(items []request.Item) bool {
		s.stored, s.count = append(s.stored, items), s.count+len(items)
		return true
	})
}
