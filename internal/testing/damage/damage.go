package damage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
)

// Way is what happens to a file.
type Way string

// The ways to damage a file.
const (
	Flip   Way = "flipped bit"
	Cut    Way = "cut short"
	Remove Way = "missing"
	Empty  Way = "emptied"
)

// Ways returns the ways from which Any chooses.
func Ways() []Way { return []Way{Flip, Cut, Remove} }

// Files returns the paths of all files below a directory that are not empty, in lexical order.
func Files(dir string) (paths []string, err error) {
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err == nil && info.Size() > 0 {
			paths = append(paths, path)
		}
		return err
	})
	return paths, err
}

// Done describes a damage.
type Done struct {
	Path string
	Way  Way
	At   int64 // the byte that was changed, or the new length
}

// String returns the damage as a line for a log.
func (d Done) String() string { return fmt.Sprintf("%s: %s at byte %d", d.Path, d.Way, d.At) }

// Any damages one of the files below a directory, in any way.
func Any(r *rand.Rand, dir string) (Done, error) {
	paths, err := Files(dir)
	if err != nil || len(paths) == 0 {
		return Done{}, errors.Join(fmt.Errorf("find a file in %s", dir), err)
	}
	ways := Ways()
	return File(r, paths[r.IntN(len(paths))], ways[r.IntN(len(ways))])
}

// File damages a file at a random place of its content.
func File(r *rand.Rand, path string, way Way) (done Done, err error) {
	done = Done{Path: path, Way: way}
	if way == Remove {
		return done, os.Remove(path)
	}
	if way == Empty {
		return done, os.Truncate(path, 0)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return done, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := used(f)
	if err != nil {
		return done, err
	}
	if r.IntN(8) == 0 {
		size = min(size, 32) // a header is small, and much depends on it
	}
	done.At = r.Int64N(max(size, 1))
	if way == Cut {
		return done, f.Truncate(done.At)
	}
	var b [1]byte
	if _, err := f.ReadAt(b[:], done.At); err != nil {
		return done, err
	}
	b[0] ^= 1 << r.IntN(8)
	_, err = f.WriteAt(b[:], done.At)
	return done, err
}

// used returns where the content of a file ends. A log is much longer than its content, and damage
// in its zeros would test nothing.
func used(f *os.File) (end int64, err error) {
	block := make([]byte, 256<<10)
	for at := int64(0); ; at += int64(len(block)) {
		n, err := f.ReadAt(block, at)
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}
		n = len(bytes.TrimRight(block[:n], "\x00"))
		if n == 0 {
			return end, nil
		}
		end = at + int64(n)
	}
}
