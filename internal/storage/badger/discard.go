package badger

import (
	"encoding/binary"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/hessonite/kv/internal/storage/badger/vlog"
)

// discardFile is where Badger notes how much of each value log is dead. Each log has an entry of 16
// bytes: its number and the dead bytes, both big endian. A number of 0 ends the list.
//
// Badger trusts this file. If the file is cut short, Badger panics later. If a single bit is wrong,
// Close may never end. If the file cannot be opened, Badger ends the process. But the file is only
// a hint. So the engine writes it anew before Badger opens a database, with values that can be
// true.
const discardFile = "DISCARD"

const (
	discardEntry = 16
	discardSize  = 1 << 20 // as Badger makes it
)

// renewDiscard writes the file anew. It need not survive a loss of power.
func renewDiscard(dir string) error {
	path := filepath.Join(dir, discardFile)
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
// may still come. markDead needs those, because it can only change entries that Badger already
// knows.
func discards(entries []byte) []byte {
	next := uint64(1)
	if n := len(entries); n > 0 {
		next = binary.BigEndian.Uint64(entries[n-discardEntry:]) + 1
	}
	entries = slices.Grow(entries, max(discardSize-len(entries), 0))
	for len(entries) < discardSize-discardEntry { // a number of 0 ends them
		entries = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(entries, next), 0)
		next++
	}
	return append(entries, make([]byte, discardEntry)...)
}

// plausible returns the entries of b that can be true, and an entry for each other value log,
// ordered by number.
func plausible(b []byte, sizes map[uint64]int64) []byte {
	dead := map[uint64]uint64{}
	for id := range sizes {
		dead[id] = 0
	}
	for ; len(b) >= discardEntry; b = b[discardEntry:] {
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
	for _, id := range ids[:min(len(ids), discardSize/discardEntry-1)] {
		out = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(out, id), dead[id])
	}
	return out
}
