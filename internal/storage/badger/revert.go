package badger

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/stagefile"
	"github.com/hessonite/kv/internal/storage/record"
)

// This file has both ends of the revert of a shard. See storage.Divergence.

// askedKeys are the keys whose records a capture returns whatever their LSN is. The zero value has
// none.
type askedKeys struct {
	keys     map[string]bool       // with their slots, as in the database
	receipts map[cluster.Slot]bool // the slots whose cutoff is among the keys
}

func newAskedKeys(keys []storage.Key) askedKeys {
	if len(keys) == 0 {
		return askedKeys{}
	}
	a := askedKeys{keys: make(map[string]bool, len(keys)), receipts: map[cluster.Slot]bool{}}
	for _, k := range keys {
		a.keys[string(layout.Key(nil, k.Slot, k.Key))] = true
		if record.IsCutoff(k.Slot, k.Key) {
			a.receipts[k.Slot] = true
		}
	}
	return a
}

// has reports whether a key of the database is asked for, or is a receipt whose cutoff is.
func (a *askedKeys) has(key []byte) bool {
	if len(a.keys) == 0 {
		return false
	}
	if a.keys[string(key)] {
		return true
	}
	_, isReceipt := record.ReceiptTime(key[layout.SlotSize:])
	return isReceipt && layout.IsHidden(key) && a.receipts[layout.SlotOf(key)]
}

// spoolDiverged appends the shard's diverged keys to the spool, so that Open can remove them again
// after a crash. It returns no segment if there is nothing to remove.
func (sh *stagedShard) spoolDiverged() ([]stagefile.Segment, error) {
	keys, _ := sh.Diverged()
	if len(keys) == 0 {
		return nil, nil
	}
	seg, err := sh.s.spool.Append(storage.EncodeKeys(keys), 0)
	if err != nil {
		return nil, err
	}
	return []stagefile.Segment{seg}, nil
}

// removeDiverged removes the keys that spoolDiverged has written, and leaves no tombstones. It must
// come before anything is copied to the shard, also when an install is repeated.
func (b *batch) removeDiverged(
	shard cluster.Shard, from *stagefile.Spool, segs []stagefile.Segment,
) error {
	for _, seg := range segs {
		data, err := from.Read(seg, nil)
		if err != nil {
			return err
		}
		keys, err := storage.DecodeKeys(shard, data)
		if err != nil {
			return diskerr.Damaged("the diverged keys that were staged: %w", err)
		}
		for _, k := range keys {
			if err := b.removeIfThere(layout.Key(nil, k.Slot, k.Key)); err != nil {
				return err
			}
		}
	}
	return nil
}

// removeIfThere removes a key's entry or tombstone, as a part of an install.
func (b *batch) removeIfThere(key []byte) error {
	if !b.fitsKey(key, nil) || b.size > maxRun {
		if err := b.step(); err != nil {
			return err
		}
	}
	st, err := b.c.look(b.txn, key, false)
	if err != nil || st.Kind == layout.KindNone {
		return err
	}
	return b.remove(key, st)
}
