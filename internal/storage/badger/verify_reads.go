package badger

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// A read that misses an entry, or finds an older version, may feed a write. Sound replicas would
// then store the wrong result. So each read verifies the blocks on which it depends, after Badger
// has read them: use lookup in place of Txn.Get, and a scanCheck with each iterator.
//
// They also check beforehand what Badger reads first. Badger ends the process on some damage to an
// index. And a short read then finds its pages, and causes no read-ahead.

const (
	// mapsTables is false where a second map of each table would halve the size of a store.
	mapsTables = bits.UintSize == 64
	// maxSuspicions is how often a lookup begins again because of a suspect table.
	maxSuspicions = 4
)

// errMended is the error of a scan that has read a table before a flipped bit was corrected.
var errMended = fmt.Errorf("%w: a flipped bit was corrected during this read; read again",
	storage.ErrDamaged)

// refreshTables lets reads verify the tables that there are now.
func (s *store) refreshTables() {
	var err error // the monitor hears of a fault
	defer s.guard(faults(), &err)
	s.reads.Refresh(s.db)
}

// followTables returns once the checks know all tables that a read can have met so far, and the
// inputs of the compactions that have made them are verified. It costs nothing unless Badger is
// about to add tables.
func (s *store) followTables() error {
	if s.reads == nil {
		return nil
	}
	if s.monitor.MayHaveNewTables(s.reads.Highest()) {
		if err := s.followNewTables(); err != nil {
			return err
		}
	}
	if err := s.unsound.Load(); err != nil {
		return *err
	}
	return nil
}

func (s *store) followNewTables() (err error) {
	defer s.guard(faults(), &err)
	s.reads.Follow(s.db)
	return nil
}

// lookup is txn.Get from verified blocks.
func (s *store) lookup(txn *badger.Txn, key []byte) (item *badger.Item, err error) {
	defer s.guard(faults(), &err)
	get := func() { item, err = txn.Get(key) }
	if damage := s.verifyLookup(key, txn.ReadTs(), get); damage != nil {
		return nil, damage
	}
	return item, err
}

// verifyLookup calls get, which looks a key up at a sequence number, until it has read only sound
// blocks.
func (s *store) verifyLookup(key []byte, seq uint64, get func()) error {
	if s.reads == nil {
		get()
		return nil
	}
	for suspicions := 0; suspicions < maxSuspicions; {
		if err := s.followTables(); err != nil {
			return err
		}
		tables := s.reads.View()
		var lacking guard.Lacking
		suspects, err := tables.CheckKey(key, seq, &lacking)
		if err == nil && len(suspects) == 0 {
			get()
			if err := s.followTables(); err != nil {
				return err
			}
			suspects, err = tables.CheckKey(key, seq, &lacking)
			if _, changed := s.reads.Renew(tables); changed { // Badger may have read other files
				continue
			}
			if err == nil && len(suspects) == 0 {
				return nil
			}
		}
		if err := s.verifySuspects(suspects, err); err != nil {
			return err
		}
		suspicions++
	}
	return errMended
}

// verifySuspects takes the results of a check. It mends the tables if it may.
func (s *store) verifySuspects(ids []uint64, checkErr error) error {
	if checkErr != nil {
		return fmt.Errorf("verify a read: %w", diskerr.Explain(s.dir, checkErr))
	}
	for _, id := range ids {
		if err := s.verifyTable(id, guard.Keys{}); err != nil {
			return err
		}
	}
	return nil
}

// verifySeek verifies what an iterator that begins at a key reads first.
func (s *store) verifySeek(key []byte, reverse bool) error {
	if err := s.followTables(); err != nil || s.reads == nil {
		return err
	}
	return s.verifySuspects(s.reads.View().CheckSeek(key, reverse))
}

// scanCheck verifies what one iterator reads. It knows the tables that the iterator keeps, even
// after a compaction has replaced them.
type scanCheck struct {
	c      *content
	tables guard.View
}

// beginScan is called just before an iterator is made, whose first seek goes to a key.
func (c *content) beginScan(key []byte, reverse bool) (scanCheck, error) {
	if err := c.verifySeek(key, reverse); err != nil || c.reads == nil {
		return scanCheck{c: c}, err
	}
	return scanCheck{c, c.reads.View()}, nil
}

// verify verifies what the iterator has read between two keys, both of which count. The iterator
// must still be open.
func (k scanCheck) verify(first, last []byte) error {
	c := k.c
	if err := c.followTables(); err != nil || c.reads == nil {
		return err
	}
	if err := c.verifyRange(k.tables, first, last); err != nil {
		return err
	}
	if now, changed := c.reads.Renew(k.tables); changed { // the iterator may have newer ones
		return c.verifyRange(now, first, last)
	}
	return nil
}

// verifyAll is verify for an iterator that has gone through all keys.
func (k scanCheck) verifyAll() error {
	return k.verify([]byte{0}, []byte{layout.MetaPrefix, 0xff})
}

func (c *content) verifyRange(tables guard.View, first, last []byte) error {
	suspects, err := tables.CheckRange(first, last)
	if err := c.verifySuspects(suspects, err); err != nil {
		return err
	}
	if slices.ContainsFunc(suspects, c.hasTableFile) {
		return errMended
	}
	return nil
}
