package backupset

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
)

// Read checks every byte of a backup: one directory, or the files of Node.BackupGroup.
func Read(ctx context.Context, paths ...string) (s Set, err error) {
	if len(paths) == 1 && isDir(paths[0]) {
		s, err = readDir(ctx, paths[0])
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

func readDir(ctx context.Context, dir string) (Set, error) {
	in, err := openInside(filepath.Join(dir, ManifestName))
	if err != nil {
		return Set{}, fmt.Errorf("no finished backup: %w", err)
	}
	defer in.Close()
	s, err := Decode(in)
	if err != nil {
		return s, fmt.Errorf("%s: %w", in.Name(), err)
	}
	for _, g := range s.Groups {
		for i, listed := range g.Files {
			f := File{Path: filepath.Join(dir, listed.Name), listed: true}
			if g.Files[i], err = f.read(ctx); err != nil {
				return s, err
			}
			if g.Files[i].Version != listed.Version {
				return s, fmt.Errorf("%s belongs to another backup", g.Files[i].Path)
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
	found, err := Scan(f.Path, in)
	if err != nil {
		return f, fmt.Errorf("%s: %w", f.Path, cmp.Or(ctx.Err(), err))
	}
	found.listed = f.listed
	return found, nil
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

// Open opens the files of the chain until ctx ends.
func (g Chain) Open(ctx context.Context) (files []io.Reader, err error) {
	for _, f := range g.Files {
		in, err := f.open()
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { in.Close() })
		files = append(files, in)
	}
	return files, nil
}
