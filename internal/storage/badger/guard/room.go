package guard

import (
	"fmt"
	"math/bits"
	"os"
	"path/filepath"

	"github.com/hessonite/kv/internal/storage/badger/mapped"
)

// Room allocates the blocks of Badger's two current logs before Badger writes to them. The logs are
// sparse and mapped, so a write for which the disk has no block ends the process. A look at the
// free space does not prevent that: another program can take all of it a moment later.
//
// A write also ends the process if the file system has shut down, or the file was cut short. So
// Room makes the pages writable beforehand, which fails with an error instead.
//
// Only the goroutine that commits may use a Room.
type Room struct{ writeAhead, values mappedLog }

// EntryOverhead is the most that a log adds to the key and the value of an entry.
const EntryOverhead = 24

// NewRoom returns the Room of a database that has just been opened, and so has begun new logs.
func NewRoom(dir string) (*Room, error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	return &Room{newestLog(dir, files, 5, ".mem"), newestLog(dir, files, 6, ".vlog")}, nil
}

// Make allocates what a transaction adds to the write-ahead log and to the value log. It returns an
// error if the write would end the process. The sizes should be exact, or Room loses its place.
func (r *Room) Make(writeAhead, values int64) error {
	if err := r.writeAhead.extend(writeAhead); err != nil || values == 0 {
		return err
	}
	return r.values.extend(values)
}

// Memtable returns about how many bytes the current memtable holds.
func (r *Room) Memtable() int64 { return r.writeAhead.written }

// mappedLog follows the current file of one of Badger's logs.
type mappedLog struct {
	dir, ext       string
	digits, number int   // of the file's name
	written        int64 // at most
	last           int64 // the bytes of the last transaction
	allocated      int64
	region         mapped.Region
}

func newestLog(dir string, files []os.DirEntry, digits int, ext string) mappedLog {
	l := mappedLog{dir: dir, ext: ext, digits: digits}
	for _, f := range files {
		var number int
		if _, err := fmt.Sscanf(f.Name(), "%d"+ext, &number); err == nil {
			l.number = max(l.number, number)
		}
	}
	return l
}

func (l *mappedLog) path(number int) string {
	return filepath.Join(l.dir, fmt.Sprintf("%0*d%s", l.digits, number, l.ext))
}

func (l *mappedLog) extend(bytes int64) error {
	// Badger begins a write-ahead log before a transaction, and a value log after one.
	if _, err := os.Lstat(l.path(l.number + 1)); err == nil {
		l.number++
		l.written = 0
		l.allocated = 0
		if l.ext == ".mem" {
			l.written = l.last
		}
	}
	path, from := l.path(l.number), LogHeader+l.written
	if l.allocated == 0 {
		l.region = mapped.Logs(l.dir)[filepath.Base(path)]
	}
	l.written, l.last = l.written+bytes, bytes
	to := from + bytes + EntryOverhead // Badger clears the next entry's header
	if end := pageEnd(to); end > l.allocated {
		if err := allocate(path, l.allocated, end); err != nil {
			return err
		}
		l.allocated = end
	}
	// What goes into a file that was removed is lost, and XFS refuses this once it has shut down.
	if _, err := os.Lstat(path); err != nil {
		return err
	}
	if err := l.region.PrepareWrite(from, to); err != nil {
		return &os.PathError{Op: "write", Path: path, Err: err}
	}
	return nil
}

// pageEnd returns where the page that holds an offset ends at the latest. Linux caches a file in
// aligned pages of up to 2 MiB, and a write needs blocks for its whole page.
func pageEnd(offset int64) int64 {
	const least, largest = 64 << 10, 2 << 20
	if offset < largest {
		return max(least, int64(1)<<bits.Len64(uint64(offset)))
	}
	return (offset/largest + 1) * largest
}
