package logpages

import (
	"os"
	"path/filepath"
	"strings"
)

const (
	// step is how many bytes are appended from one preparation to the next.
	step = 128 << 10
	// lead is how far the prepared pages reach beyond the appended bytes. The kernel's own
	// read-ahead must find them all there.
	lead = 2 << 20
)

// Log follows the newest file of one of Badger's logs. Only the writer of the database uses it.
type Log struct {
	dir, ext string
	prepare  func(f *os.File, from, to int64) error

	name     string // of the newest file, when it was last looked for
	appended int64  // to that file; an estimate that is rather too high
	prepared int64  // up to this offset
	since    int64  // bytes since the last look
}

// WriteAhead returns the write-ahead log of the database in dir. Its pages get their blocks in
// advance.
func WriteAhead(dir string) Log { return Log{dir: dir, ext: ".mem", prepare: allocate} }

// Values returns the value log. Its pages are only cached, because the engine tells from a file's
// blocks how full it is.
func Values(dir string) Log { return Log{dir: dir, ext: ".vlog", prepare: cache} }

// Appended counts the keys and values of a commit, and prepares more pages when that is due.
func (l *Log) Appended(bytes int64) error {
	if l.since += bytes; l.since < step {
		return nil
	}
	grown := l.since + l.since/4 // Badger adds headers
	l.since = 0
	name, err := l.newest()
	if name == "" {
		return err
	}
	if name != l.name {
		l.name, l.appended, l.prepared = name, 0, 0
	}
	l.appended += grown
	f, err := os.OpenFile(filepath.Join(l.dir, name), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	from, to := l.prepared, min(l.appended+lead, info.Size())/step*step
	if to <= from {
		return nil
	}
	l.prepared = to
	return l.prepare(f, from, to)
}

// newest returns the name of the file with the highest number, or "".
func (l *Log) newest() (name string, err error) {
	list, err := os.ReadDir(l.dir)
	for _, f := range list { // sorted by name; a number may outgrow its leading zeros
		if strings.HasSuffix(f.Name(), l.ext) && len(f.Name()) >= len(name) {
			name = f.Name()
		}
	}
	return name, err
}
