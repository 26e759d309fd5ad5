package kv

import (
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/node/request"
)

// Limits of keys, values and batches. They are the same for every engine and node. Whatever is
// above them is refused with ErrTooLarge before anything happens.
const (
	MaxKeySize   = 32 << 10 // in bytes; a key has at least one
	MaxValueSize = 64 << 20 // in bytes
	// MaxBatchOps is the largest number of operations in a batch. They may have 64 MiB in all, and
	// their keys 8 MiB.
	MaxBatchOps = request.MaxBatchOps
)

// Batch collects operations that Write applies as one: all or none, in the order in which they were
// added, and visible to everybody at once. It copies the keys and values that it is given. The zero
// value is an empty batch, ready to use. A Batch is for one goroutine.
type Batch struct {
	ops   []request.Op
	bytes []byte // chunk that keys and values are copied to
	fault error  // error of the first operation whose options do not fit
}

const (
	minBatchPiece = 64
	maxBatchPiece = 64 << 10 // Reset keeps a chunk of up to this size
)

func (b *Batch) add(op request.Op) {
	op.Key = b.clone(op.Key)
	if op.Value != nil {
		op.Value = b.clone(op.Value)
	}
	if op.Old != nil {
		op.Old = b.clone(op.Old)
	}
	b.ops = append(b.ops, op)
}

// clone copies p to the current chunk. If that is full, it starts a new one, twice as large. What
// lies in the old chunk stays there.
func (b *Batch) clone(p []byte) []byte {
	if len(p) > maxBatchPiece/4 {
		return slices.Clone(p)
	}
	if len(p) > cap(b.bytes)-len(b.bytes) {
		b.bytes = make([]byte, 0, max(min(2*cap(b.bytes), maxBatchPiece), len(p), minBatchPiece))
	}
	begin := len(b.bytes)
	b.bytes = append(b.bytes, p...)
	return b.bytes[begin:len(b.bytes):len(b.bytes)]
}

// Set adds an operation that sets a key. It accepts a condition, an expiry, Evictable and
// Reserved. With any other option Write fails with ErrInvalid.
func (b *Batch) Set(key, value []byte, opts ...WriteOption) {
	b.with(request.Op{Kind: request.OpSet, Key: key, Value: value}, opts, aCondition|ofValues)
}

// Add adds an operation that adds delta to the integer that a key holds, as Node.Add does. It
// accepts the same options as Set. If you may repeat the batch yourself, give Once to Write.
func (b *Batch) Add(key []byte, delta int64, opts ...WriteOption) {
	b.with(request.Op{Kind: request.OpAdd, Key: key, Delta: delta}, opts, aCondition|ofValues)
}

// Delete adds an operation that deletes a key. It is not an error if the key holds nothing. Delete
// accepts a condition. With any other option Write fails with ErrInvalid.
func (b *Batch) Delete(key []byte, opts ...WriteOption) {
	b.with(request.Op{Kind: request.OpDelete, Key: key}, opts, aCondition)
}

func (b *Batch) with(op request.Op, opts []WriteOption, fits choices) {
	if len(opts) > 0 {
		w := writeConfig{op: op}
		if err := w.apply(opts, fits); err != nil && b.fault == nil {
			b.fault = fmt.Errorf("operation %d of the batch: %w", len(b.ops)+1, err)
		}
		op = w.op
	}
	b.add(op)
}

// Expire adds an operation that makes what a key holds expire after d. Zero or less counts as one
// millisecond. Write fails with ErrNotFound if the key holds nothing.
func (b *Batch) Expire(key []byte, d time.Duration) {
	b.add(request.Op{Kind: request.OpExpire, Key: key, TTL: max(millis(d), 1)})
}

// Persist adds an operation that removes the expiry of a key. Write fails with ErrNotFound if the
// key holds nothing.
func (b *Batch) Persist(key []byte) { b.add(request.Op{Kind: request.OpExpire, Key: key}) }

// Require adds a condition: Write fails with ErrConflict unless the key is at version v. The zero
// version means that the key holds nothing. Add the condition before the operations that write the
// key. After them the key has no version yet, and Write fails with ErrInvalid.
func (b *Batch) Require(key []byte, v Version) {
	b.add(request.Op{Kind: request.OpRequire, Cond: request.CondVersion, Key: key, Version: v})
}

// RequireValue adds a condition: Write fails with ErrConflict unless the key holds exactly value. If
// value is nil, the key must hold nothing. The condition sees what earlier operations of the batch
// have written.
func (b *Batch) RequireValue(key, value []byte) {
	op := request.Op{Kind: request.OpRequire, Cond: request.CondValue, Key: key, Old: value}
	if value == nil {
		op.Cond = request.CondAbsent
	}
	b.add(op)
}

// Reset empties the batch for reuse. It keeps up to 64 KiB of the memory for keys and values.
func (b *Batch) Reset() {
	clear(b.ops)
	b.ops = b.ops[:0]
	b.bytes = b.bytes[:0]
	b.fault = nil
}

// Len returns the number of operations.
func (b *Batch) Len() int { return len(b.ops) }

// millis converts to milliseconds. It rounds up, so that an entry lives at least as long as it was
// asked to.
func millis(d time.Duration) int64 {
	ms := int64(d / time.Millisecond)
	if d%time.Millisecond > 0 {
		ms++
	}
	return ms
}
