package vlog

import (
	"os"
	"path/filepath"

	"github.com/hessonite/kv/internal/storage/badger/mapped"
)

// smallValue is the length up to which reading a value page by page costs less than reading ahead.
const smallValue = 32 << 10

// LimitReadAhead keeps the kernel from reading far more than the wanted value, in those of the logs
// that begin with small values.
func LimitReadAhead(dir string, ids []uint64) {
	if len(ids) == 0 {
		return
	}
	regions := mapped.Logs(dir)
	for _, id := range ids {
		if path := Path(dir, id); beginsSmall(path) {
			regions[filepath.Base(path)].ReadAtRandom()
		}
	}
}

func beginsSmall(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	head := make([]byte, 4*smallValue)
	n, _ := f.ReadAt(head, 0)
	for at := HeaderSize; at+smallValue <= n; {
		e, ok := EntryAt(head[:at+smallValue], at)
		if !ok {
			return false
		}
		at += e.Size
	}
	return true
}
