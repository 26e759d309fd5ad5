package backupset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/hessonite/kv/internal/packed"
)

// Read checks every byte of a backup: one directory, or the files of Node.BackupGroup.
func Read(ctx context.Context, paths ...string) (Set, error) { return ReadWith(ctx, nil, paths...) }

// ReadWith is Read with the cipher for a directory that is encrypted. Without one, it compares only
// the checksums of such files, and the set is Sealed.
func ReadWith(ctx context.Context, c packed.Cipher, paths ...string) (s Set, err error) {
	if len(paths) == 1 && isDir(paths[0]) {
		s, err = readDir(ctx, c, paths[0])
	} else {
		s, err = readFiles(ctx, paths)
	}
	if err != nil {
		return s, err
	}
	return s, s.Arrange()
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func readDir(ctx context.Context, c packed.Cipher, dir string) (Set, error) {
	in, err := openInside(filepath.Join(dir, ManifestName))
	if err != nil {
		return Set{}, fmt.Errorf("no finished backup: %w", err)
	}
	defer in.Close()
	s, err := Decode(in)
	if err != nil {
		return s, fmt.Errorf("%s: %w", in.Name(), err)
	}
	s.Sealed = s.Key != "" && c == nil
	if s.Key == "" {
		c = nil
	}
	for _, g := range s.Groups {
		for i, listed := range g.Files {
			f := listed
			f.Path = filepath.Join(dir, f.Name)
			f.listed = true
			f.cipher = c
			if f.Packed != nil {
				f.Summary, err = f.summary(), f.compare(ctx)
			}
			if err == nil && !s.Sealed {
				f, err = f.read(ctx)
			}
			g.Files[i] = f
			if err != nil {
				return s, err
			}
			if f.Version != listed.Version {
				return s, fmt.Errorf("%s belongs to another backup", f.Path)
			}
		}
	}
	return s, nil
}

func readFiles(ctx context.Context, paths []string) (s Set, err error) {
	files := make([]File, len(paths))
	for i, path := range paths {
		if files[i], err = (File{Path: path}).read(ctx); err != nil {
			return s, err
		}
	}
	slices.SortFunc(files, func(a, b File) int {
		return cmp.Or(cmp.Compare(a.Summary.LSN, b.Summary.LSN),
			cmp.Compare(a.Summary.Since, b.Summary.Since))
	})
	for _, f := range files {
		i := slices.IndexFunc(s.Groups,
			func(g Chain) bool { return g.Last().History.Group == f.Summary.History.Group })
		if i < 0 {
			i, s.Groups = len(s.Groups), append(s.Groups, Chain{})
		}
		s.Groups[i].Files = append(s.Groups[i].Files, f)
	}
	return s, nil
}

// read checks every byte of the file at f.Path, and returns its description.
func (f File) read(ctx context.Context) (File, error) {
	in, err := f.open()
	if err != nil {
		return f, err
	}
	defer in.Close()
	defer context.AfterFunc(ctx, func() { in.Close() })()
	found, err := Scan(f.Path, f.content(in))
	if errors.Is(err, packed.ErrKey) {
		err = packed.ErrKey // it is no fault of the file
	}
	if err != nil {
		return f, fmt.Errorf("%s: %w", f.Path, cmp.Or(ctx.Err(), err))
	}
	found.listed = f.listed
	found.Packed = f.Packed
	found.cipher = f.cipher
	return found, nil
}

// content unpacks the file.
func (f File) content(stored io.Reader) io.Reader {
	if f.Packed == nil {
		return packed.Open(stored, nil)
	}
	return packed.Bounded(packed.Open(stored, f.cipher), new(f.Packed.Plain))
}

// compare checks the stored bytes of a packed file.
func (f File) compare(ctx context.Context) error {
	in, err := f.open()
	if err != nil {
		return err
	}
	defer in.Close()
	defer context.AfterFunc(ctx, func() { in.Close() })()
	var meter packed.Meter
	if _, err := io.Copy(&meter, io.LimitReader(in, f.Packed.Stored+1)); err != nil {
		return fmt.Errorf("%s: %w", f.Path, cmp.Or(ctx.Err(), err))
	}
	if meter.Bytes != f.Packed.Stored || meter.Sum() != f.Packed.Sum {
		return fmt.Errorf("%s has changed since it was written", f.Path)
	}
	return nil
}

func (f File) open() (*os.File, error) {
	if f.listed {
		return openInside(f.Path)
	}
	return os.Open(f.Path)
}

// openInside follows no symbolic link out of the file's directory. Such a backup is not complete
// in itself, and one that somebody else has made could pull in another cluster's data.
func openInside(path string) (*os.File, error) {
	in, err := os.OpenInRoot(filepath.Dir(path), filepath.Base(path))
	if err == nil {
		return in, nil
	}
	if info, _ := os.Lstat(path); info != nil && info.Mode()&os.ModeSymlink != 0 {
		return nil, fmt.Errorf("%s is a symbolic link; put the file itself there: %w", path, err)
	}
	return nil, fmt.Errorf("%s: %w", path, err)
}

// Open returns the contents of the chain's files. Each is open only from its first Read to its end,
// or until ctx ends.
func (g Chain) Open(ctx context.Context) (files []io.Reader) {
	if g.Source != nil {
		return g.Source(ctx)
	}
	for _, f := range g.Files {
		files = append(files, &lazyFile{ctx: ctx, file: f})
	}
	return files
}

type lazyFile struct {
	ctx     context.Context
	file    File
	content io.Reader // nil while it is not open
	close   func()
	err     error
}

func (l *lazyFile) Read(b []byte) (n int, _ error) {
	if l.content == nil && l.err == nil {
		var in *os.File
		if in, l.err = l.file.open(); l.err == nil {
			stop := context.AfterFunc(l.ctx, func() { in.Close() })
			l.content, l.close = l.file.content(in), func() { stop(); in.Close() }
		}
	}
	if l.err != nil {
		return 0, l.err
	}
	if n, l.err = l.content.Read(b); l.err != nil {
		l.close()
		l.content = nil
	}
	return n, l.err
}
