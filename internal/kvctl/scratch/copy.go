package scratch

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Copy copies a directory into a new temporary one, which the caller removes. It leaves out the
// folders whose names begin with one of without.
//
// Links would be cheaper, but Badger truncates a file before it removes it.
func Copy(ctx context.Context, dir string, without ...string) (string, error) {
	to, err := os.MkdirTemp("", "kvctl-copy-")
	if err != nil {
		return "", err
	}
	err = fs.WalkDir(os.DirFS(dir), ".", func(path string, f fs.DirEntry, err error) error {
		switch {
		case err != nil || path == ".":
			return err
		case !f.IsDir():
			return copyFile(ctx, filepath.Join(dir, path), filepath.Join(to, path))
		case slices.ContainsFunc(without,
			func(p string) bool { return strings.HasPrefix(path, p) }):
			return fs.SkipDir
		}
		return os.Mkdir(filepath.Join(to, path), 0o700)
	})
	if err != nil {
		return "", errors.Join(fmt.Errorf("copy %s to %s (TMPDIR): %w", dir, os.TempDir(), err),
			os.RemoveAll(to))
	}
	return to, nil
}

// copyFile writes no runs of zeros. Badger's open logs are mostly holes.
func copyFile(ctx context.Context, from, to string) (err error) {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return nil
	}
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	part, zeros := make([]byte, 256<<10), make([]byte, 256<<10)
	var at int64
	for ctx.Err() == nil {
		n, err := in.Read(part)
		if err == io.EOF {
			return out.Truncate(at)
		}
		if err != nil {
			return err
		}
		if !bytes.Equal(part[:n], zeros[:n]) {
			if _, err := out.WriteAt(part[:n], at); err != nil {
				return err
			}
		}
		at += int64(n)
	}
	return ctx.Err()
}
