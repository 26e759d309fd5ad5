package kvarchive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/internal/disk"
)

// Content says what a cut consists of.
type Content struct {
	Began  time.Time       // the cut holds every write that was acknowledged before
	Slots  cluster.SlotSet // that had an owner
	Groups []Group
}

// Group is the part of one group in a cut.
type Group struct {
	Name    string
	Objects []string   // checkpoint files: a full one, and the incremental ones in their order
	Version kv.Version // of the last file
}

// Describe returns the objects of a cut, for a restore that reads them where they are. It fails
// with kv.ErrBadBackup if one is missing or has the wrong size, and with fs.ErrNotExist if the cut
// has expired meanwhile.
func Describe(ctx context.Context, s Store, m Moment) (Content, error) {
	c, err := describe(ctx, s, m)
	if err != nil {
		return Content{}, fmt.Errorf("kvarchive: %w", err)
	}
	return c, nil
}

func describe(ctx context.Context, s Store, at Moment) (out Content, _ error) {
	if at.cut.Timeline == "" {
		return out, fmt.Errorf("%w: a Moment comes from Moments or Find", kv.ErrInvalid)
	}
	m, err := readManifest(ctx, s, at.cut.object())
	if err != nil {
		return out, err
	}
	out.Began = m.Began
	for _, c := range m.Chains {
		listed := map[fileID]file{}
		for o, err := range s.List(ctx, filePrefix(m.Timeline)+c.Group.String()) {
			if err != nil {
				return out, err
			}
			if f, ok := parseFile(m.Timeline, o); ok && c.spans(f) {
				listed[f.fileID] = f
			}
		}
		files, err := c.resolve(listed)
		if err != nil {
			return out, err
		}
		g := Group{Name: c.Name, Version: c.Version}
		for _, f := range files {
			g.Objects = append(g.Objects, f.object(m.Timeline))
		}
		out.Slots, out.Groups = out.Slots.Union(c.Slots), append(out.Groups, g)
	}
	return out, nil
}

// Fetch writes a cut into a new directory, which `kvctl verify` and `kvctl restore` accept. It
// checks every byte on the way, and keeps one block in memory at a time.
//
// The directory appears only when it is complete and flushed. If it exists, the error matches
// fs.ErrExist. A damaged cut is kv.ErrBadBackup: try an earlier one.
func Fetch(ctx context.Context, s Store, m Moment, dir string) error {
	dir = filepath.Clean(dir)
	if _, err := os.Lstat(dir); err == nil {
		return fmt.Errorf("kvarchive: %s: %w, and Fetch overwrites nothing", dir, fs.ErrExist)
	}
	content, err := Describe(ctx, s, m)
	if err != nil {
		return err
	}
	temp, err := os.MkdirTemp(filepath.Dir(dir), ".partial-backup-")
	if err != nil {
		return fmt.Errorf("kvarchive: %w", err)
	}
	if err = content.download(ctx, s, temp); err == nil {
		err = os.Rename(temp, dir)
	}
	if err == nil {
		temp, err = dir, disk.OS{}.Sync(filepath.Dir(dir))
	}
	if err != nil {
		return fmt.Errorf("kvarchive: %w", errors.Join(err, os.RemoveAll(temp)))
	}
	return nil
}

func (c Content) download(ctx context.Context, s Store, dir string) error {
	set := backupset.Set{Format: backupset.Format, Made: c.Began, Cut: true, Slots: c.Slots}
	for i, g := range c.Groups {
		chain := backupset.Chain{Name: g.Name}
		for j, name := range g.Objects {
			f, err := download(ctx, s, name, filepath.Join(dir, fmt.Sprintf("%d.%d.backup", i, j)))
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			chain.Files = append(chain.Files, f)
		}
		if got := chain.Last().Version(); got != g.Version {
			return fmt.Errorf("%w: a group ends at %v, not at %v", kv.ErrBadBackup, got, g.Version)
		}
		set.Groups = append(set.Groups, chain)
	}
	if err := set.Arrange(); err != nil {
		return fmt.Errorf("%w: %w", kv.ErrBadBackup, err)
	}
	text, err := set.Encode()
	if err != nil {
		return err
	}
	return disk.Replace(disk.OS{}, filepath.Join(dir, backupset.ManifestName), text)
}

func download(ctx context.Context, s Store, name, path string) (f backupset.File, _ error) {
	r, err := s.Get(ctx, name)
	if err != nil {
		return f, err
	}
	defer r.Close()
	err = writeFlushed(disk.OS{}, path, func(w io.Writer) (err error) {
		f, err = backupset.Scan(path, io.TeeReader(r, w))
		return err
	})
	if errors.Is(err, checkpoint.ErrCheckpoint) {
		err = fmt.Errorf("%w: %w", kv.ErrBadBackup, err)
	}
	return f, err
}
