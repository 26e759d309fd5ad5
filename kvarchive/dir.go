package kvarchive

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/disk"
)

const (
	maxName = 512
	maxPart = 200
	// partialDir holds the files that Put is writing. No name begins with a dot.
	partialDir = ".partial"
	// abandonedAfter is how long nobody has written to a partial file before Put removes it.
	abandonedAfter = time.Hour
)

// Dir returns a store that keeps each object as a file below path. The first Put makes the
// directory, with access for its owner only. Files are flushed before they get their names.
//
// For a cluster, give each host the same shared directory. Keep it off the disks of the nodes: an
// archive that fills such a disk stops their writes.
//
// The methods fail with kv.ErrInvalid for a name that breaks the rules of Store, or that leads
// through a symbolic link below path.
func Dir(path string) Store { return dirStore{root: path, fs: disk.OS{}} }

type dirStore struct {
	root string
	fs   disk.FS
}

func validName(name string) bool {
	for part := range strings.SplitSeq(name, "/") {
		if part == "" || len(part) > maxPart || part[0] == '.' ||
			strings.Trim(part, "abcdefghijklmnopqrstuvwxyz0123456789-_.") != "" {
			return false
		}
	}
	return len(name) <= maxName && filepath.IsLocal(name) // Windows reserves names such as "nul"
}

// locate returns the path of an object.
func (d dirStore) locate(name string) (string, error) {
	if d.root == "" {
		return "", fmt.Errorf("%w: an archive needs a directory", kv.ErrInvalid)
	}
	if !validName(name) {
		return "", fmt.Errorf("%w: %.80q is no name of an object", kv.ErrInvalid, name)
	}
	at := d.root
	for part := range strings.SplitSeq(name, "/") {
		at = filepath.Join(at, part)
		if info, err := os.Lstat(at); err == nil && info.Mode()&fs.ModeSymlink != 0 {
			return "", fmt.Errorf("%w: %s is a symbolic link", kv.ErrInvalid, at)
		}
	}
	return at, nil
}

func (d dirStore) Put(ctx context.Context, name string, r io.Reader) error {
	target, err := d.locate(name)
	if err != nil {
		return err
	}
	partial := filepath.Join(d.root, partialDir)
	if err := disk.MkdirAll(d.fs, partial); err != nil {
		return err
	}
	d.removeAbandoned(partial)
	temp := filepath.Join(partial, rand.Text())
	err = writeFlushed(d.fs, temp, func(w io.Writer) error {
		_, err := io.Copy(w, contextReader{ctx, r})
		return err
	})
	if err == nil {
		err = d.install(temp, target, name)
	}
	if err != nil {
		_ = d.fs.Remove(temp) // or a later Put does
	}
	return err
}

// install gives a flushed file its name. It flushes each folder on the way, even one that exists:
// whoever made that may not have flushed it yet.
func (d dirStore) install(temp, target, name string) error {
	at := d.root
	for part := range strings.SplitSeq(path.Dir(name), "/") {
		at = filepath.Join(at, part)
		if err := disk.MkdirAll(d.fs, at); err != nil {
			return err
		}
	}
	if err := d.fs.Rename(temp, target); err != nil {
		return err
	}
	return d.fs.Sync(at)
}

// removeAbandoned removes what killed processes have left. A Put that was only slow then fails.
func (d dirStore) removeAbandoned(partial string) {
	if info, err := os.Lstat(partial); err != nil || !info.IsDir() {
		return
	}
	files, _ := os.ReadDir(partial)
	for _, f := range files {
		if info, err := f.Info(); err == nil && time.Since(info.ModTime()) > abandonedAfter {
			_ = d.fs.Remove(filepath.Join(partial, f.Name()))
		}
	}
}

func writeFlushed(fsys disk.FS, path string, fill func(io.Writer) error) error {
	f, err := fsys.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return err
	}
	if err = fill(f); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// contextReader fails once its context has ended.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (c contextReader) Read(b []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(b)
}

func (d dirStore) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	at, err := d.locate(name)
	if err = errors.Join(err, ctx.Err()); err != nil {
		return nil, err
	}
	// To open a named pipe would wait without end.
	if info, err := os.Lstat(at); err == nil && !info.Mode().IsRegular() {
		return nil, &fs.PathError{Op: "open", Path: at, Err: fs.ErrNotExist}
	}
	f, err := os.Open(at)
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{contextReader{ctx, f}, f}, nil
}

func (d dirStore) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		_, err := d.locate("any")
		if err == nil {
			_, err = d.walk(ctx, "", prefix, yield)
		}
		if err != nil {
			yield(Object{}, err)
		}
	}
}

// walk lists a folder, whose name is empty or ends in "/". It reports whether to go on.
func (d dirStore) walk(
	ctx context.Context, folder, prefix string, yield func(Object, error) bool,
) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	files, err := os.ReadDir(filepath.Join(d.root, filepath.FromSlash(folder)))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	for _, f := range files {
		name := folder + f.Name()
		wanted := strings.HasPrefix(name, prefix)
		switch {
		case !validName(name):
		case f.IsDir() && (wanted || strings.HasPrefix(prefix, name+"/")):
			if more, err := d.walk(ctx, name+"/", prefix, yield); !more {
				return false, err
			}
		case f.Type().IsRegular() && wanted:
			info, err := f.Info()
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err = errors.Join(err, ctx.Err()); err != nil {
				return false, err
			}
			if !yield(Object{Name: name, Size: info.Size()}, nil) {
				return false, nil
			}
		}
	}
	return true, nil
}

func (d dirStore) Delete(ctx context.Context, name string) error {
	at, err := d.locate(name)
	if err = errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	// The flush keeps the order: after a loss of power, no manifest is back without its files.
	if err = d.fs.Remove(at); err == nil {
		return d.fs.Sync(filepath.Dir(at))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
