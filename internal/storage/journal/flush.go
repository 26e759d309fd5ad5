package journal

import (
	"os"

	"github.com/hessonite/kv/internal/disk"
)

// DataFlusher is a file that wraps another one, and passes FlushData on to it.
type DataFlusher interface{ FlushData() error }

// FlushData flushes the content and the length of a segment, but not the time of its last change.
// That time would cost each flush a commit of the file system's own journal, and nothing reads it.
func FlushData(f disk.File) error {
	switch f := f.(type) {
	case DataFlusher:
		return f.FlushData()
	case *os.File:
		return syncData(f)
	default:
		return f.Sync()
	}
}
