package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// bbolt has checksums for its first two pages only. A flipped bit elsewhere could mean another
// address in the view, or another vote. So each value has a checksum, in a separate bucket that
// earlier releases neither read nor update. For this reason the bucket also records the last
// transaction that updated the checksums. If another transaction followed it, the checksums are
// computed anew.

var (
	bucketSums = []byte("sums")            // bucket's first letter, key → checksum of the value
	sealedKey  = []byte("\x00transaction") // the last transaction that updated the checksums
	sumTable   = crc32.MakeTable(crc32.Castagnoli)
)

func sumKey(bucket, key []byte) []byte { return append([]byte{bucket[0]}, key...) }

func sumOf(key, value []byte) []byte {
	return binary.LittleEndian.AppendUint32(nil,
		crc32.Update(crc32.Checksum(key, sumTable), sumTable, value))
}

// writer changes values and their checksums in one transaction.
type writer struct{ tx *bbolt.Tx }

func (w writer) put(bucket, key, value []byte) error {
	b, sums := w.tx.Bucket(bucket), w.tx.Bucket(bucketSums)
	b.FillPercent, sums.FillPercent = 0.9, 0.9 // indexes rise
	return errors.Join(b.Put(key, value), sums.Put(sumKey(bucket, key), sumOf(key, value)))
}

func (w writer) delete(bucket, key []byte) error {
	return errors.Join(w.tx.Bucket(bucket).Delete(key),
		w.tx.Bucket(bucketSums).Delete(sumKey(bucket, key)))
}

// seal records that this transaction has updated the checksums.
func (w writer) seal() error {
	tx := indexKey(uint64(w.tx.ID()))
	return w.tx.Bucket(bucketSums).Put(sealedKey, append(tx, sumOf(sealedKey, tx)...))
}

// sealed returns the last transaction that updated the checksums, or nil if there is none.
func sealed(sums *bbolt.Bucket) ([]byte, error) {
	if sums == nil {
		return nil, nil
	}
	v := sums.Get(sealedKey)
	if len(v) != 12 || !bytes.Equal(v[8:], sumOf(sealedKey, v[:8])) {
		return nil, fmt.Errorf("%w: its file of checksums cannot be read", ErrDamaged)
	}
	return v[:8], nil
}

// load reads all data into memory and verifies it.
func (s *Store) load(*os.File) error {
	sealed := false
	err := CatchPanic(func() error {
		return s.db.View(func(tx *bbolt.Tx) (err error) {
			if tx.ID() <= 1 {
				return nil // a new file
			}
			sealed, err = s.read(tx)
			return err
		})
	})
	if err != nil || sealed {
		return err
	}
	return CatchPanic(func() error {
		// bbolt drops the cause if the file cannot grow
		if err := s.db.Update(computeSums); err != nil {
			return fmt.Errorf("%w: %w", ErrDisk, err)
		}
		return nil
	})
}

// read reads all data into memory. summed reports that checksums are there and all of them match.
func (s *Store) read(tx *bbolt.Tx) (summed bool, err error) {
	logs := tx.Bucket(BucketLog)
	values := tx.Bucket(BucketStable)
	sums := tx.Bucket(bucketSums)
	if logs == nil || values == nil {
		return false, fmt.Errorf("%w: the log or the votes are missing", ErrDamaged)
	}
	last, err := sealed(sums)
	if err != nil {
		return false, err
	}
	summed = bytes.Equal(last, indexKey(uint64(tx.ID())))
	count := 0
	each := func(bucket []byte, take func(k, v []byte) error) error {
		return tx.Bucket(bucket).ForEach(func(k, v []byte) error {
			count++
			if summed && !bytes.Equal(sums.Get(sumKey(bucket, k)), sumOf(k, v)) {
				return fmt.Errorf("%w: %q in %q is not what was written", ErrDamaged, k, bucket)
			}
			return take(k, v)
		})
	}
	err = each(BucketLog, func(k, v []byte) error {
		if len(k) != 8 {
			return fmt.Errorf("%w: an entry at %q", ErrDamaged, k)
		}
		l := new(raft.Log)
		if err := DecodeEntry(v, binary.BigEndian.Uint64(k), l); err != nil {
			return err
		}
		s.keep(l)
		return nil
	})
	if err != nil {
		return false, err
	}
	err = each(BucketStable, func(k, v []byte) error {
		s.values[string(k)] = slices.Clone(v)
		return nil
	})
	if err != nil || !summed {
		return false, err
	}
	err = sums.ForEach(func(_, _ []byte) error {
		count--
		return nil
	})
	if err == nil && count != -1 { // one more for the transaction
		err = fmt.Errorf("%w: it lacks %d of what was written", ErrDamaged, -1-count)
	}
	return true, err
}

// computeSums computes all checksums, for a new file or after an earlier release has written to it.
func computeSums(tx *bbolt.Tx) error {
	for _, b := range [][]byte{BucketLog, BucketStable} {
		if _, err := tx.CreateBucketIfNotExists(b); err != nil {
			return err
		}
	}
	if tx.Bucket(bucketSums) != nil {
		if err := tx.DeleteBucket(bucketSums); err != nil {
			return err
		}
	}
	sums, err := tx.CreateBucket(bucketSums)
	if err != nil {
		return err
	}
	for _, b := range [][]byte{BucketLog, BucketStable} {
		err := tx.Bucket(b).ForEach(func(k, v []byte) error {
			return sums.Put(sumKey(b, k), sumOf(k, v))
		})
		if err != nil {
			return err
		}
	}
	return writer{tx}.seal()
}
