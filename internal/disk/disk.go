package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// FS changes files and directories. Code that only reads does not need it. Errors are those of
// package os.
type FS interface {
	// Mkdir makes one directory, with access for its owner only.
	Mkdir(path string) error
	// OpenFile opens a file for writing. With os.O_CREATE it makes a missing file, with access for
	// its owner only. The flags are those of os.OpenFile.
	OpenFile(path string, flag int) (File, error)
	// Rename renames a file, and replaces the one that has the new name.
	Rename(from, to string) error
	// Remove removes a file.
	Remove(path string) error
	// RemoveAll removes a directory and everything in it. If there is none, that is no error.
	RemoveAll(path string) error
	// Sync flushes the content of a file, or the names in a directory.
	Sync(path string) error
}

// Hooks stand between a voter and its disk, so that tests can make that slow or let it fail.
type Hooks struct {
	FS          FS           // nil: the operating system's
	BeforeWrite func() error // is called before each write to the log; may be nil
	NoFlush     bool         // writes to the log are not flushed
}

// File is an open file.
type File interface {
	io.Writer
	io.WriterAt
	io.ReaderAt
	io.Closer
	// Stat describes the file.
	Stat() (fs.FileInfo, error)
	// Sync flushes the content.
	Sync() error
}

// OS implements FS with the operating system's files.
type OS struct{}

// Mkdir implements FS.
func (OS) Mkdir(path string) error { return os.Mkdir(path, 0o700) }

// OpenFile implements FS.
func (OS) OpenFile(path string, flag int) (File, error) {
	f, err := os.OpenFile(path, flag, 0o600)
	if err != nil {
		return nil, err // not f: a nil *os.File is a File that is not nil
	}
	return f, nil
}

// Rename implements FS.
func (OS) Rename(from, to string) error { return os.Rename(from, to) }

// Remove implements FS.
func (OS) Remove(path string) error { return os.Remove(path) }

// RemoveAll implements FS.
func (OS) RemoveAll(path string) error { return os.RemoveAll(path) }

// Sync implements FS. Windows cannot flush directories. There, Sync only checks that the directory
// exists.
func (OS) Sync(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	if runtime.GOOS == "windows" {
		if info, err := f.Stat(); err == nil && info.IsDir() {
			return f.Close()
		}
	}
	return errors.Join(f.Sync(), f.Close())
}

// MkdirAll makes a directory and all missing ones above it, each of them durably. If path exists
// already, MkdirAll still flushes the directory above it, as far as that is possible: the process
// that made path may have ended before it did so. If this process may not read the directory above,
// flushing it is left to the operating system.
func MkdirAll(fsys FS, path string) error {
	above := filepath.Dir(path)
	if _, err := os.Stat(above); errors.Is(err, fs.ErrNotExist) && above != path {
		if err := MkdirAll(fsys, above); err != nil {
			return err
		}
	}
	err := fsys.Mkdir(path)
	if err == nil {
		if err := fsys.Sync(above); err != nil && !errors.Is(err, fs.ErrPermission) {
			return err
		}
		return nil
	}
	if !errors.Is(err, fs.ErrExist) {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return &fs.PathError{Op: "mkdir", Path: path, Err: syscall.ENOTDIR}
	}
	_ = fsys.Sync(above) // the directory above may be on a file system that cannot do this
	return nil
}

// CouldNotOpen reports whether an operation has failed before it had its file. Unlike a flush that
// has failed, that has lost nothing.
func CouldNotOpen(err error) bool {
	var pe *fs.PathError
	return errors.As(err, &pe) && pe.Op == "open"
}

// UnsureError says that it is not known whether a file was replaced. After a loss of power, either
// the old or the new file is there.
type UnsureError struct{ Err error }

// Error implements error.
func (e *UnsureError) Error() string {
	return fmt.Sprintf("not known whether it took place: %v", e.Err)
}

// Unwrap returns Err.
func (e *UnsureError) Unwrap() error { return e.Err }

// TempSuffix is what Replace appends to the path for the name of its temporary file. Such a file
// may be left over.
const TempSuffix = ".tmp"

// Replace replaces the file at path by one with the given content, durably and in one step.
// Whatever fails, and whenever the power does, either the whole old file is there or the whole new
// one. If it may be the new one, the error is an *UnsureError.
func Replace(fsys FS, path string, content []byte) error {
	return ReplaceWith(fsys, path, func(string) ([]byte, error) { return content, nil })
}

// ReplaceWith is Replace for content that depends on the file that will contain it. content gets
// the path that the new file has until it is renamed.
func ReplaceWith(fsys FS, path string, content func(temp string) ([]byte, error)) error {
	f, err := fsys.OpenFile(path+TempSuffix, os.O_CREATE|os.O_WRONLY|os.O_TRUNC)
	if err != nil {
		return err
	}
	b, err := content(path + TempSuffix)
	if err == nil {
		_, err = f.Write(b)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err = fsys.Rename(path+TempSuffix, path); err == nil {
		err = fsys.Sync(filepath.Dir(path))
	}
	if err != nil {
		return &UnsureError{err}
	}
	return nil
}
