package vlog

import (
	"os"

	"github.com/hessonite/kv/internal/storage/badger/mapped"
)

// unknownLogs is how many lost logs Fence allows for if there is no ledger.
const unknownLogs = 1000

// Fence prepares the logs of an existing database for Badger, which would do harm in two ways. It
// cuts off its last log at the first bad entry, with all good ones behind that. And it gives the
// number of a lost last log to the next one, so that old keys point to the values of others.
//
// Fence therefore puts an empty log behind all that there ever were. keyID is the number of the
// database's data key, or 0. See Update for logSize.
func (l *Ledger) Fence(keyID uint64, logSize int64) error {
	logs, err := List(l.dir)
	if err != nil {
		return err
	}
	for id, info := range logs {
		if info.Size() >= 2*logSize {
			if err := trim(Path(l.dir, id)); err != nil {
				return err
			}
		}
	}
	fence := max(Newest(logs), l.highest) + 1
	if l.highest == 0 {
		fence += unknownLogs
	}
	return os.WriteFile(Path(l.dir, fence), newHeader(keyID), 0o600)
}

// trim cuts the unused end off a log that Badger has not finished.
func trim(path string) error {
	end := HeaderSize
	err := mapped.Read(path, func(log []byte) error {
		// The last entry may end with zeros, of which a copy has made a hole.
		used := int(min(int64(len(log)), dataEnd(path)+HeaderSize))
		_, complete, err := Walk(log[:used], func(e Entry) error {
			end = e.Offset + e.Size
			return nil
		})
		if !complete {
			end = used
		}
		return err
	})
	if err != nil {
		return err
	}
	return os.Truncate(path, int64(end))
}
