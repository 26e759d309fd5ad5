package badger

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/guard"
)

// A read that misses an entry, or finds an older version, may feed a write. Sound replicas would
// then store the wrong result. So reads verify the blocks on which they depend: a lookup before
// Badger reads them, and a scan afterwards, when it knows how far it has come.

// verifiesReads is false where a second map of each table would halve the size of a store.
const verifiesReads = bits.UintSize == 64

// errMended is the error of a scan that has read a table before a flipped bit was corrected.
var errMended = fmt.Errorf("%w: a flipped bit was corrected during this read; read again",
	storage.ErrDamaged)

// followTables lets reads verify the tables that there are now.
func (s *store) followTables() {
	if s.reads == nil {
		return
	}
	var err error // the monitor hears of a fault
	defer s.guard(faults(), &err)
	s.reads.Refresh(s.db)
}

// followFlushes calls followTables if Badger has made a table of a memtable, which it does not
// report. The sweeper calls it. It must not list the tables in each turn: see hasTable.
func (s *store) followFlushes() {
	if s.reads != nil && s.db.Levels()[0].NumTables != s.reads.LevelZero() {
		s.followTables()
	}
}

// verifyLookup verifies what a lookup of a key at a sequence number is going to read.
func (s *store) verifyLookup(key []byte, seq uint64) error {
	if s.reads == nil {
		return nil
	}
	return s.verifySuspects(s.reads.CheckKey(key, seq))
}

// verifySeek verifies what an iterator that begins at a key reads first. Badger ends the process on
// some damage to an index. Also, a short scan then finds its pages, and causes no read-ahead.
func (s *store) verifySeek(key []byte, reverse bool) error {
	if s.reads == nil {
		return nil
	}
	return s.verifySuspects(s.reads.CheckSeek(key, reverse))
}

func (s *store) verifySuspects(ids []uint64) error {
	for _, id := range ids {
		if err := s.verifyTable(id, guard.Keys{}); err != nil {
			return err
		}
	}
	return nil
}

// verifyScanned verifies what an iterator has read between two keys, both of which count.
func (c *content) verifyScanned(first, last []byte) error {
	if c.reads == nil {
		return nil
	}
	suspects := c.reads.CheckRange(first, last)
	if err := c.verifySuspects(suspects); err != nil || !slices.ContainsFunc(suspects, c.hasTable) {
		return err
	}
	c.dropGaps()
	return errMended
}
