package storage

import (
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
)

// A tombstone holds no time. So each member notes the end of its log with the cluster's time, 30
// times in each TombstoneAge, and keeps these time marks in META. When a mark has reached the age,
// the member drops the tombstones up to the next one, except those that a running sync needs. A
// sync brings the primary's marks along, so a new disk does not restart the age. While the time is
// unknown, nothing ages. A wrong mark loses no data, because dropping a tombstone raises the
// horizon, whatever the reason.
//
// A full backup leaves tombstones out. An archive saves a group in full when its last full file has
// reached the age, so the files that hold a deleted record expire.

// TimeMark says that a group's log had reached an LSN at a time. So the records above that LSN are
// not older than that.
type TimeMark struct {
	LSN cluster.LSN
	At  int64 // the cluster's time, in Unix ms
}

// TimeMarks tell the age of tombstones, which hold no time themselves. The oldest mark is first.
// A list is never changed in place.
//
// Wrong marks cannot lose data, because any committed tombstone may be dropped. They can only cost
// a full sync or backup, or keep a tombstone for longer.
type TimeMarks []TimeMark

const (
	// marksPerAge is how many marks are made while a tombstone grows old. So it goes when it has
	// reached between 29/30 of the age and all of it.
	marksPerAge = 30
	// MaxTimeMarks bounds the length of a list.
	MaxTimeMarks = 2 * marksPerAge
)

// Advance returns the marks of a log that has reached lsn now, and the LSN up to which tombstones
// are too old. That is 0 if none are.
func (old TimeMarks) Advance(
	lsn cluster.LSN, now time.Time, age time.Duration,
) (marks TimeMarks, expired cluster.LSN) {
	at, every := now.UnixMilli(), age.Milliseconds()/marksPerAge
	for _, m := range old {
		// A restore or a forced failover takes LSNs back, and the correction of a clock the time.
		if m.At <= at+every {
			marks = append(marks, TimeMark{min(m.LSN, lsn), m.At})
		}
	}
	if len(marks) == 0 || marks[len(marks)-1].At <= at-every {
		marks = append(marks, TimeMark{lsn, at})
	}
	if len(marks) > MaxTimeMarks { // the age was raised
		marks = slices.Delete(marks, 1, 1+len(marks)-MaxTimeMarks)
	}
	// The records between an old mark and the next one may be as old as the first of the two.
	isOld := func(m TimeMark) bool { return m.At <= at-age.Milliseconds() }
	for len(marks) > 2 && isOld(marks[1]) {
		marks = marks[1:]
	}
	if len(marks) > 1 && isOld(marks[0]) {
		expired = marks[1].LSN
	}
	return marks, expired
}

// Tombstones is the part of an engine that decides which tombstones go, and saves what backups
// need of them.
type Tombstones interface {
	// TimeMarks returns what SetTimeMarks has got last. An engine on disk keeps that through a
	// restart, and SetTimeMarks then waits for the disk.
	TimeMarks() TimeMarks
	SetTimeMarks(TimeMarks) error
	// OldestTombstones returns, encoded as records, the tombstones that Purge(limit, keep) would
	// drop next, or the first of them. These are exactly the tombstones above the LSN above and up
	// to upTo, by rising LSN within each shard. The caller has purged up to above, and limit is
	// not beyond the base.
	//
	// upTo equals above if the engine cannot tell now. The error is ErrHorizon if a tombstone above
	// above may be gone. The cost does not depend on the number of entries, beyond that of Purge.
	OldestTombstones(above, limit cluster.LSN, keep int64) (
		records []byte, upTo cluster.LSN, err error)
}
