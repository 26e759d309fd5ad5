package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
)

const (
	manifestName   = "backup.json"
	manifestFormat = 1
	maxManifest    = 16 << 20
)

// backupSet is the backup of a cluster. Its exported fields are the content of manifestName.
type backupSet struct {
	Format int             `json:"format"`
	Made   time.Time       `json:"made"`
	Stale  bool            `json:"stale,omitempty"` // the data may be older than Made
	Slots  cluster.SlotSet `json:"slots"`           // that had an owner
	Groups []backupChain   `json:"groups"`
}

// backupChain is a full backup of one group, and the incremental ones on top.
type backupChain struct {
	Name  string       `json:"name"`
	Files []backupFile `json:"files"`
}

type backupFile struct {
	Name    string          `json:"name"`
	Version cluster.Version `json:"version"` // tells it from a file of another backup

	path   string
	listed bool // by a manifest; otherwise the operator has named it
	sum    checkpoint.Summary
}

func (g backupChain) last() checkpoint.Summary { return g.Files[len(g.Files)-1].sum }

func (s backupSet) cluster() string { return s.Groups[0].last().Cluster }

func decodeManifest(r io.Reader) (s backupSet, err error) {
	err = json.NewDecoder(io.LimitReader(r, maxManifest)).Decode(&s)
	switch {
	case s.Format > manifestFormat:
		return s, fmt.Errorf("a later release wrote it, in format %d", s.Format)
	case err != nil:
		return s, err
	case s.Format < 1 || len(s.Groups) == 0 || s.Slots.IsEmpty():
		return s, errors.New("it lacks its format, slots or groups")
	}
	foreign := func(f backupFile) bool {
		return !filepath.IsLocal(f.Name) || filepath.Base(f.Name) != f.Name
	}
	for i, g := range s.Groups {
		if len(g.Files) == 0 || slices.ContainsFunc(g.Files, foreign) {
			return s, fmt.Errorf("group %d has no file, or one outside the directory", i+1)
		}
	}
	return s, nil
}

// readBackup checks every byte of a backup: one directory, or the files of Node.BackupGroup.
func readBackup(ctx context.Context, paths ...string) (s backupSet, err error) {
	if len(paths) == 1 && isDir(paths[0]) {
		s, err = readBackupDir(ctx, paths[0])
	} else {
		s, err = readBackupFiles(ctx, paths)
	}
	if err != nil {
		return s, err
	}
	return s, s.arrange()
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func pathExists(parts ...string) bool {
	_, err := os.Lstat(filepath.Join(parts...))
	return err == nil
}

func readBackupDir(ctx context.Context, dir string) (backupSet, error) {
	in, err := openInside(filepath.Join(dir, manifestName))
	if err != nil {
		return backupSet{}, fmt.Errorf("no finished backup: %w", err)
	}
	defer in.Close()
	s, err := decodeManifest(in)
	if err != nil {
		return s, fmt.Errorf("%s: %w", in.Name(), err)
	}
	for _, g := range s.Groups {
		for i, listed := range g.Files {
			f := backupFile{path: filepath.Join(dir, listed.Name), listed: true}
			if g.Files[i], err = f.read(ctx); err != nil {
				return s, err
			}
			if g.Files[i].Version != listed.Version {
				return s, fmt.Errorf("%s belongs to another backup", g.Files[i].path)
			}
		}
	}
	return s, nil
}

func readBackupFiles(ctx context.Context, paths []string) (s backupSet, err error) {
	files := make([]backupFile, len(paths))
	for i, path := range paths {
		if files[i], err = (backupFile{path: path}).read(ctx); err != nil {
			return s, err
		}
	}
	slices.SortFunc(files, func(a, b backupFile) int {
		return cmp.Or(cmp.Compare(a.sum.LSN, b.sum.LSN), cmp.Compare(a.sum.Since, b.sum.Since))
	})
	for _, f := range files {
		i := slices.IndexFunc(s.Groups,
			func(g backupChain) bool { return g.last().History.Group == f.sum.History.Group })
		if i < 0 {
			i, s.Groups = len(s.Groups), append(s.Groups, backupChain{})
		}
		s.Groups[i].Files = append(s.Groups[i].Files, f)
	}
	return s, nil
}

// read checks every byte of the file at f.path, and returns its description.
func (f backupFile) read(ctx context.Context) (backupFile, error) {
	in, err := f.open()
	if err != nil {
		return f, err
	}
	defer in.Close()
	defer context.AfterFunc(ctx, func() { in.Close() })()
	found, err := scanBackupFile(f.path, in)
	if err != nil {
		return f, fmt.Errorf("%s: %w", f.path, cmp.Or(ctx.Err(), err))
	}
	found.listed = f.listed
	return found, nil
}

func (f backupFile) open() (*os.File, error) {
	if f.listed {
		return openInside(f.path)
	}
	return os.Open(f.path)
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

func scanBackupFile(path string, content io.Reader) (backupFile, error) {
	sum, err := checkpoint.Verify(content, checkpoint.Limits{})
	return backupFile{Name: filepath.Base(path), Version: sum.Version(), path: path, sum: sum}, err
}

// arrange sorts the groups by their slots, and checks that all files fit together.
func (s *backupSet) arrange() error {
	firstSlot := func(g backupChain) int {
		for slot := range g.last().Slots.All() {
			return int(slot)
		}
		return 0
	}
	slices.SortFunc(s.Groups, func(a, b backupChain) int { return firstSlot(a) - firstSlot(b) })
	var held cluster.SlotSet
	for _, g := range s.Groups {
		if err := g.check(); err != nil {
			return err
		}
		if name := g.last().Cluster; name != s.cluster() {
			return fmt.Errorf("the files are of two clusters, %q and %q", s.cluster(), name)
		}
		if twice := held.Intersect(g.last().Slots); !twice.IsEmpty() {
			return fmt.Errorf("two groups hold slots %s", twice)
		}
		held = held.Union(g.last().Slots)
	}
	if lacking := s.Slots.Minus(held); !lacking.IsEmpty() {
		return fmt.Errorf("no file holds slots %s", lacking)
	}
	s.Slots = held
	return nil
}

func (g backupChain) check() error {
	var last checkpoint.Summary
	for i, f := range g.Files {
		switch {
		case f.sum.Since > last.LSN:
			return fmt.Errorf("%s is intact, but incremental: the file up to LSN %d is missing",
				f.path, f.sum.Since)
		case i > 0 && (f.sum.LSN < last.LSN ||
			f.sum.History.Common(last.History, math.MaxUint64, last.LSN) < last.LSN):
			return fmt.Errorf("%s does not continue %s", f.path, g.Files[i-1].path)
		}
		last = f.sum
	}
	return nil
}

// open opens the files of the chain until ctx ends.
func (g backupChain) open(ctx context.Context) (files []io.Reader, err error) {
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

// describe returns paragraphs about the backup.
func (s backupSet) describe() []string {
	title := "Backup of a standalone node"
	if s.cluster() != "" {
		title = fmt.Sprintf("Backup of cluster %q", s.cluster())
	}
	if !s.Made.IsZero() {
		title += s.Made.UTC().Format(", made 2006-01-02 15:04:05 UTC")
	}
	text := []string{title + ":"}
	for _, g := range s.Groups {
		var size int64
		for _, f := range g.Files {
			size += f.sum.Size
		}
		line := fmt.Sprintf("  slots %s: LSN %d, %s, full", g.last().Slots, g.last().LSN,
			statusSize(size))
		if len(g.Files) > 1 {
			line += fmt.Sprintf(" and %d incremental", len(g.Files)-1)
		}
		text = append(text, line)
	}
	if s.Stale {
		text = append(text, "It was made with -stale, so its data may be older.")
	}
	if rest := cluster.AllSlots().Minus(s.Slots); !rest.IsEmpty() {
		text = append(text, fmt.Sprintf("It holds nothing of slots %s.", rest))
	}
	return text
}
