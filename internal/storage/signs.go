package storage

import (
	"fmt"
	"math"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/record"
)

// Sign is a note or a mark. The zero value means that there is none.
type Sign struct {
	LSN      cluster.LSN // of the log entry that has left it
	From, To cluster.GroupID
}

// Signs tell what has become of a shard. They travel with it in captures.
//
// A note (record.NewNote) does not count as a change of its shard. So a sync can build on a shard
// whose note lies beyond the common history. Install removes such a note.
//
// A record that empties a shard (record.NewMark, record.NewClear) does so at once and leaves no
// tombstones. Horizon and last change rise to its LSN, and tokens become void. Captures that are
// open keep what they had. In a staging store the shard becomes a full one.
type Signs struct{ Note, Mark Sign }

func signOf(e Entry) Sign {
	if e.Tombstone {
		return Sign{}
	}
	from, to := record.SignGroups(e.Value)
	return Sign{e.LSN, from, to}
}

// ReadSigns looks up the signs of a shard at one moment. Engines implement Signs with it.
func ReadSigns(q Queries, shard cluster.Shard) (Signs, error) {
	slot, note := record.NoteKey(shard)
	_, mark := record.MarkKey(shard)
	got, err := q.GetMany([]Key{{slot, note}, {slot, mark}}, math.MaxInt)
	if err != nil {
		return Signs{}, err
	}
	return Signs{Note: signOf(got[0]), Mark: signOf(got[1])}, nil
}

// CurrentSigns returns what the log says of a shard's signs, committed or not. The caller holds the
// shard's lock.
func CurrentSigns(e Engine, shard cluster.Shard) (s Signs) {
	if note, ok := e.Current(record.NoteKey(shard)); ok {
		s.Note = signOf(note)
	}
	if mark, ok := e.Current(record.MarkKey(shard)); ok {
		s.Mark = signOf(mark)
	}
	return s
}

// Empties reports whether a log entry empties any shard. The records of an entry have no order. So
// the error is ErrCorrupt if it has another record for such a shard.
func Empties(recs []record.Record) (bool, error) {
	for i := range recs {
		if recs[i].Empties() {
			return true, emptiesAlone(recs)
		}
	}
	return false, nil
}

func emptiesAlone(recs []record.Record) error {
	var counts [cluster.NumShards]int32
	for i := range recs {
		counts[recs[i].Slot.Shard()]++
	}
	for i := range recs {
		if s := recs[i].Slot.Shard(); recs[i].Empties() && counts[s] > 1 {
			return fmt.Errorf("%w: an entry that empties shard %d has %d records for it",
				ErrCorrupt, s, counts[s])
		}
	}
	return nil
}
