package testkit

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

// DamageWay is what happens to a file.
type DamageWay string

// The ways to damage a file.
const (
	FlipBit    DamageWay = "flipped bit"
	CutShort   DamageWay = "cut short"
	RemoveFile DamageWay = "missing"
	EmptyFile  DamageWay = "emptied"
	ZeroSector DamageWay = "zeroed sector"
)

// DamageWays returns the ways from which DamageAny chooses.
func DamageWays() []DamageWay { return []DamageWay{FlipBit, CutShort, RemoveFile} }

// FilesIn returns the paths of all files below a directory that are not empty, in lexical order.
func FilesIn(dir string) (paths []string, err error) {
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

// Damage describes a damage.
type Damage struct {
	Path string
	Way  DamageWay
	At   int64 // the byte that was changed, or the new length
}

// String returns the damage as a line for a log.
func (d Damage) String() string { return fmt.Sprintf("%s: %s at byte %d", d.Path, d.Way, d.At) }

// DamageAny damages one of the files below a directory, in any way.
func DamageAny(r *rand.Rand, dir string) (Damage, error) {
	paths, err := FilesIn(dir)
	if err != nil || len(paths) == 0 {
		return Damage{}, errors.Join(fmt.Errorf("find a file in %s", dir), err)
	}
	ways := DamageWays()
	return DamageFile(r, paths[r.IntN(len(paths))], ways[r.IntN(len(ways))])
}

// DamageFile damages a file at a random place of its content.
func DamageFile(r *rand.Rand, path string, way DamageWay) (done Damage, err error) {
	done = Damage{Path: path, Way: way}
	if way == RemoveFile {
		return done, os.Remove(path)
	}
	if way == EmptyFile {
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
	if way == CutShort {
		return done, f.Truncate(done.At)
	}
	if way == ZeroSector {
		const sector = 4096
		done.At -= done.At % sector
		info, err := f.Stat()
		if err != nil {
			return done, err
		}
		_, err = f.WriteAt(make([]byte, min(sector, info.Size()-done.At)), done.At)
		return done, err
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
