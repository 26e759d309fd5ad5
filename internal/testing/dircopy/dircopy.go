package dircopy

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hessonite/kv/internal/disk"
)

// Copy copies a directory as it is at this moment, whether it is in use or not. Files that are
// removed meanwhile are left out. If files are created or removed meanwhile, Copy starts again, up
// to ten times in total. Blocks of zeros become holes, because most of a database's files consists
// of them.
func Copy(from, to string) error {
	before, err := names(from)
	if err != nil {
		return err
	}
	for range 10 {
		if err := copyDir(from, to); err != nil {
			return err
		}
		after, err := names(from)
		if err != nil || slices.Equal(before, after) {
			return err
		}
		for _, name := range before {
			if !slices.Contains(after, name) {
				if err := os.RemoveAll(filepath.Join(to, name)); err != nil {
					return err
				}
			}
		}
		before = after
	}
	return nil
}

// walk calls f for everything in a directory, except for what is removed meanwhile.
func walk(dir string, f func(rel string, d fs.DirEntry) error) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		return f(rel, d)
	})
}

func names(dir string) (all []string, err error) {
	err = walk(dir, func(rel string, _ fs.DirEntry) error {
		all = append(all, rel)
		return nil
	})
	return all, err
}

// block is how much is copied at a time, and the smallest hole.
const block = 64 << 10

func copyDir(from, to string) error {
	var files []string
	err := walk(from, func(rel string, d fs.DirEntry) error {
		if d.IsDir() {
			return os.MkdirAll(filepath.Join(to, rel), 0o700)
		}
		if d.Type() != fs.ModeSocket { // a running host has sockets, which cannot be read
			files = append(files, rel)
		}
		return nil
	})
	if err != nil {
		return err
	}
	slices.SortStableFunc(files, func(a, b string) int { return turn(a) - turn(b) })
	buf, zero := make([]byte, block), make([]byte, block)
	for _, rel := range files {
		err := copyFile(filepath.Join(from, rel), filepath.Join(to, rel), buf, zero)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// turn orders files so that each is copied before those that it refers to. A store that commits
// during the copy would otherwise look damaged.
func turn(name string) int {
	switch filepath.Ext(name) {
	case ".mem", ".db", ".journal":
		return 1
	case ".vlog", ".sst":
		return 2
	}
	return 0
}

// File copies one file, in the same way.
func File(from, to string) error {
	return copyFile(from, to, make([]byte, block), make([]byte, block))
}

func copyFile(from, to string, buf, zero []byte) (err error) {
	src, err := os.Open(from)
	if err != nil {
		return err
	}
	defer src.Close()
	info, err := src.Stat()
	if err != nil {
		return err
	}
	dst, err := os.Create(to)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dst.Close()) }()
	if err := dst.Truncate(info.Size()); err != nil {
		return err
	}
	defer func() {
		if err == nil {
			err = rename(src, dst)
		}
	}()
	for off := int64(0); ; {
		if off, err = nextData(src, off); errors.Is(err, io.EOF) {
			return nil
		}
		var n int
		if err == nil {
			n, err = io.ReadFull(io.NewSectionReader(src, off, int64(len(buf))), buf)
		}
		if !bytes.Equal(buf[:n], zero[:n]) {
			if _, err := dst.WriteAt(buf[:n], off); err != nil {
				return err
			}
		}
		off += int64(n)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// smallFile is the size of the largest file that is searched for its own identity.
const smallFile = 64 << 10

// rename replaces the original's identity in the copy by that of the copy.
func rename(src, dst *os.File) error {
	info, err := dst.Stat()
	if err != nil || info.Size() > smallFile {
		return err
	}
	from, to := disk.OpenFileID(src), disk.OpenFileID(dst)
	b := make([]byte, info.Size())
	if _, err := dst.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if from == "" || to == "" || !bytes.Contains(b, []byte(from)) {
		return nil
	}
	_, err = dst.WriteAt(bytes.ReplaceAll(b, []byte(from), []byte(to)), 0) // both have one length
	return err
}
