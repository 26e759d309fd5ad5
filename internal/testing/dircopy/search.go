package dircopy

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Search returns the paths of the files below dir that hold a text, which must have no zeros. It
// leaves out files that vanish meanwhile.
func Search(dir string, text []byte) (paths []string, err error) {
	buf := make([]byte, 1<<20+len(text))
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		found := false
		if err == nil && !d.IsDir() {
			found, err = holds(path, text, buf)
		}
		if found {
			paths = append(paths, path)
		}
		if errors.Is(err, fs.ErrNotExist) && path != dir {
			return nil
		}
		return err
	})
	return paths, err
}

func holds(path string, text, buf []byte) (bool, error) {
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	for at := int64(0); err == nil; at += int64(len(buf) - len(text)) {
		n := 0
		if at, err = nextData(f, at); err == nil {
			n, err = f.ReadAt(buf, at)
		}
		if bytes.Contains(buf[:n], text) {
			return true, nil
		}
	}
	if errors.Is(err, io.EOF) {
		return false, nil
	}
	return false, err
}
