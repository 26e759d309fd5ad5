package guard

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/hessonite/kv/internal/storage/badger/vlog"
)

// DiscardFile is where Badger notes how much of each value log is dead. Each log has an entry of 16
// bytes: its number and the dead bytes, both big endian. A number of 0 ends the list.
//
// Badger trusts this file. If the file is cut short, Badger panics later. If a single bit is wrong,
// Close may never end. If the file cannot be opened, Badger ends the process. But the file is only
// a hint. So the engine writes it anew before Badger opens a database, with values that can be
// true.
const DiscardFile = "DISCARD"

// Sizes of an entry and of the whole file.
const (
	DiscardEntry = 16
	DiscardSize  = 1 << 20 // as Badger makes it
)

// RenewDiscard writes the file anew. It need not survive a loss of power.
func RenewDiscard(dir string) error {
	path := filepath.Join(dir, DiscardFile)
	logs, err := vlog.List(dir)
	if err != nil {
		return err
	}
	sizes := map[uint64]int64{}
	for id, info := range logs {
		sizes[id] = info.Size()
	}
	b, err := os.ReadFile(path)
	if err != nil { // it is only a hint, and may be missing or unreadable
		b = nil
	}
	if err := os.RemoveAll(path); err != nil {
		return fmt.Errorf("remove %s: %w", path, err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil { // Badger would make it later
		return err
	}
	return os.WriteFile(path, discards(plausible(b, sizes)), 0o600)
}

// discards returns the content of a whole file: the given entries, and one for each value log that
// may still come. MarkDead needs those, because it can only change entries that Badger already
// knows.
func discards(entries []byte) []byte {
	next := uint64(1)
	if n := len(entries); n > 0 {
		next = binary.BigEndian.Uint64(entries[n-DiscardEntry:]) + 1
	}
	entries = slices.Grow(entries, max(DiscardSize-len(entries), 0))
	for len(entries) < DiscardSize-DiscardEntry { // a number of 0 ends them
		entries = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(entries, next), 0)
		next++
	}
	return append(entries, make([]byte, DiscardEntry)...)
}

// plausible returns the entries of b that can be true, and an entry for each other value log,
// ordered by number.
func plausible(b []byte, sizes map[uint64]int64) []byte {
	dead := map[uint64]uint64{}
	for id := range sizes {
		dead[id] = 0
	}
	for ; len(b) >= DiscardEntry; b = b[DiscardEntry:] {
		id, n := binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])
		if id == 0 {
			break
		}
		if size, ok := sizes[id]; ok && n <= math.MaxInt64 && int64(n) <= size {
			dead[id] = n
		}
	}
	ids := make([]uint64, 0, len(dead))
	for id := range dead {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	var out []byte
	for _, id := range ids[:min(len(ids), DiscardSize/DiscardEntry-1)] {
		out = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(out, id), dead[id])
	}
	return out
}

// MarkDead notes in DISCARD that this value log has more dead bytes than any other, so that Badger
// chooses it. Badger has mapped the file, and sees the change.
func MarkDead(dir string, id uint64) error {
	f, err := os.OpenFile(filepath.Join(dir, DiscardFile), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	key := binary.BigEndian.AppendUint64(nil, id)
	for at, slot := int64(0), make([]byte, DiscardEntry); ; at += DiscardEntry {
		_, err := f.ReadAt(slot, at)
		if err != nil || at > 0 && bytes.Equal(slot[:8], make([]byte, 8)) {
			// There were so many value logs since the database was opened that the file has no
			// entry for this one. Write it anew, with the numbers from this one on.
			_, err := f.WriteAt(discards(binary.BigEndian.AppendUint64(key, math.MaxInt64/2)), 0)
			return err
		}
		if bytes.Equal(slot[:8], key) {
			_, err := f.WriteAt(binary.BigEndian.AppendUint64(nil, math.MaxInt64/2), at+8)
			return err
		}
	}
}
