package request

import (
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/storage/logentry"
	"github.com/hessonite/kv/internal/storage/record"
)

// Limits of one write, the same for every engine and node.
const (
	MaxBatchOps = 8192
	// MaxKeyBytes bounds the keys together. On disk, long keys take up to eight times their size
	// for a while, also when they are deleted. That must fit into the space that is kept free.
	MaxKeyBytes = 8 << 20
	// maxEntry bounds the encoding of one entry of the log, which has to travel in one frame. The
	// largest record fits.
	maxEntry = record.MaxSize + 64<<10
)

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
type Size struct{ ops, keys, encoded int }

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
// all, if their records may take most bytes together with the earlier ones.
func (s *Size) Left(most int) (ops, bytes int) {
	ops = MaxBatchOps - s.ops
	bytes = min(MaxKeyBytes-s.keys, most-s.encoded-ops*(record.HeaderSize+record.ExpirySize))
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
	if s.keys += len(op.Key); s.keys > MaxKeyBytes {
		return fmt.Errorf("%w: keys of more than %d bytes in all", kverr.ErrTooLarge, MaxKeyBytes)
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
	if op.Kind == OpAdd {
		s.encoded += MaxDigits
	}
	op.Slot = cluster.KeySlot(op.Key)
	return nil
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
func CheckRecords(recs []record.Record, extra int) error {
	encoded := logentry.HeaderSize + extra
	for i := range recs {
		encoded += recs[i].Size()
	}
	return checkSize(encoded)
}

// MaxDigits is the length of the longest int64 in decimal.
const MaxDigits = len("-9223372036854775808")
