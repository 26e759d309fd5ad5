package request

import (
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/logentry"
	"github.com/hessonite/kv/internal/record"
)

// Limits of one write, the same for every engine and node.
const (
	MaxBatchOps = 8192
	// maxKeyBytes bounds the keys together. On disk, long keys take up to eight times their size
	// for a while, also when they are deleted. That must fit into the space that is kept free.
	maxKeyBytes = 8 << 20
	// maxEntry bounds the encoding of one entry of the log, which has to travel in one frame. The
	// largest record fits.
	maxEntry = record.MaxSize + 64<<10
)

// Below feature.LargeBatches there is another limit, because an older node stores a log entry in
// one transaction of Badger. A batch that is above it is called large.
const (
	MaxBatchBytes = 1 << 20
	// A value larger than bigValue counts as bigValueCost bytes, because Badger stores it apart.
	bigValue     = 4 << 10
	bigValueCost = 32
)

// ErrLarge is the error of a large batch below feature.LargeBatches.
var ErrLarge = fmt.Errorf("%w: more than %d bytes of keys and of values up to %d bytes",
	kverr.ErrTooLarge, MaxBatchBytes, bigValue)

// IsLarge reports whether the operations need feature.LargeBatches.
func IsLarge(ops []Op) bool {
	cost := 0
	for i := range ops {
		cost += opCost(&ops[i])
	}
	return len(ops) > 1 && cost > MaxBatchBytes
}

// CheckOps checks the limits and sets the Slot of each operation. extra is how many bytes the log
// entry needs besides the operations.
func CheckOps(ops []Op, extra int) error {
	if len(ops) == 0 {
		return nil
	}
	if len(ops) > MaxBatchOps {
		return fmt.Errorf("%w: %d operations, a batch has at most %d",
			kverr.ErrTooLarge, len(ops), MaxBatchOps)
	}
	s := Size{encoded: extra}
	for i := range ops {
		if err := s.count(&ops[i]); err != nil {
			return err
		}
	}
	return checkSize(logentry.HeaderSize + s.encoded)
}

// Size adds up the operations of one write.
type Size struct{ ops, cost, keys, encoded int }

// Add is CheckOps for operations that come one by one.
func (s *Size) Add(op *Op) error {
	if s.ops == MaxBatchOps {
		return fmt.Errorf("%w: more than %d operations", kverr.ErrTooLarge, MaxBatchOps)
	}
	if err := s.count(op); err != nil {
		return err
	}
	return checkSize(logentry.HeaderSize + s.encoded)
}

// Bytes returns the size of the operations' records at most.
func (s *Size) Bytes() int { return s.encoded }

// Left returns how many more operations fit, and how many bytes of keys and values they may have in
// all, if their records may take most bytes together with the earlier ones. mayBeLarge says whether
// feature.LargeBatches is open.
func (s *Size) Left(most int, mayBeLarge bool) (ops, bytes int) {
	ops = MaxBatchOps - s.ops
	bytes = min(maxKeyBytes-s.keys, most-s.encoded-ops*(record.HeaderSize+record.ExpirySize))
	if !mayBeLarge {
		bytes = min(bytes, MaxBatchBytes-s.cost)
	}
	return ops, max(0, bytes)
}

func (s *Size) count(op *Op) error {
	s.ops++
	if len(op.Key) == 0 {
		return kverr.ErrEmptyKey
	}
	if len(op.Key) > record.MaxKey {
		return fmt.Errorf("%w: key of %d bytes, at most %d",
			kverr.ErrTooLarge, len(op.Key), record.MaxKey)
	}
	if s.keys += len(op.Key); s.keys > maxKeyBytes {
		return fmt.Errorf("%w: keys of more than %d bytes in all", kverr.ErrTooLarge, maxKeyBytes)
	}
	if len(op.Value) > record.MaxValue {
		return fmt.Errorf("%w: value of %d bytes, at most %d",
			kverr.ErrTooLarge, len(op.Value), record.MaxValue)
	}
	if op.ExpiresAt < 0 || op.TTL < 0 {
		return fmt.Errorf("%w: negative expiry", kverr.ErrInvalid)
	}
	s.encoded += record.HeaderSize + record.ExpirySize + len(op.Key) + len(op.Value) + len(op.Old)
	if len(op.Old) > record.MaxValue {
		return fmt.Errorf("%w: expected value of %d bytes, at most %d",
			kverr.ErrTooLarge, len(op.Old), record.MaxValue)
	}
	s.cost += opCost(op)
	if op.Kind == OpAdd {
		s.encoded += MaxDigits
	}
	op.Slot = cluster.KeySlot(op.Key)
	return nil
}

func opCost(op *Op) int {
	if op.Kind == OpAdd {
		return batchCost(op.Key, op.Value) + MaxDigits
	}
	return batchCost(op.Key, op.Value)
}

// batchCost returns how much a key and its value count against MaxBatchBytes.
func batchCost(key, value []byte) int {
	if len(value) > bigValue {
		return len(key) + bigValueCost
	}
	return len(key) + len(value)
}

// checkSize returns ErrTooLarge if operations of that encoded size do not fit into one log entry.
func checkSize(encoded int) error {
	if encoded > maxEntry {
		return fmt.Errorf("%w: operations of %d bytes in all, at most %d",
			kverr.ErrTooLarge, encoded, maxEntry)
	}
	return nil
}

// CheckRecords checks the size of the records that operations have led to. They may be larger than
// the operations: a new expiry is written together with the value that the key holds.
func CheckRecords(recs []record.Record, extra int, mayBeLarge bool) error {
	total, encoded := 0, logentry.HeaderSize+extra
	for i := range recs {
		total += batchCost(recs[i].Key, recs[i].Value)
		encoded += recs[i].Size()
	}
	if !mayBeLarge && len(recs) > 1 && total > MaxBatchBytes {
		return ErrLarge
	}
	return checkSize(encoded)
}

// MaxDigits is the length of the longest int64 in decimal.
const MaxDigits = len("-9223372036854775808")
