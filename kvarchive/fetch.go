package kvarchive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/wait"
)

// Fetch writes a cut into a new directory, which `kvctl verify` and `kvctl restore` accept. It
// checks every byte on the way, and keeps one block in memory at a time.
//
// The files in the directory are neither compressed nor encrypted. It appears only when it is
// complete and flushed. If it exists, the error matches fs.ErrExist. A damaged cut is
// kv.ErrBadBackup: try an earlier one. For other errors, see Content.Open.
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

// download writes the files of the cut and their manifest into a directory.
func (c Content) download(ctx context.Context, s Store, dir string) error {
	set, err := c.scan(ctx, s, func(group, i int, r io.Reader) (f backupset.File, err error) {
		path := filepath.Join(dir, fmt.Sprintf("%d.%d.backup", group, i))
		err = writeFlushed(disk.OS{}, path, func(w io.Writer) (err error) {
			f, err = backupset.Scan(path, io.TeeReader(r, w))
			return err
		})
		return f, err
	})
	if err != nil {
		return err
	}
	text, err := set.Encode()
	if err != nil {
		return err
	}
	return disk.Replace(disk.OS{}, filepath.Join(dir, backupset.ManifestName), text)
}

// scan lets read check each file of the cut, and then checks that they fit together.
func (c Content) scan(
	ctx context.Context, s Store, read func(group, i int, r io.Reader) (backupset.File, error),
) (backupset.Set, error) {
	ctx, closeFiles := context.WithCancel(ctx)
	defer closeFiles()
	set := backupset.Set{Format: backupset.PlainFormat, Made: c.Began, Cut: true, Slots: c.Slots,
		Placement: c.Placement}
	for group, files := range c.Open(ctx, s, nil) {
		g := c.Groups[group]
		chain := backupset.Chain{Name: g.Name}
		for i, r := range files {
			f, err := read(group, i, r)
			if errors.Is(err, checkpoint.ErrCheckpoint) {
				err = fmt.Errorf("%w: %s: %w", kv.ErrBadBackup, g.Objects[i], err)
			}
			if err != nil {
				return set, err
			}
			chain.Files = append(chain.Files, f)
		}
		if got := chain.Last().Version(); got != g.Version {
			return set, fmt.Errorf("%w: a group ends at %v, not at %v",
				kv.ErrBadBackup, got, g.Version)
		}
		set.Groups = append(set.Groups, chain)
	}
	if err := set.Arrange(); err != nil {
		return set, fmt.Errorf("%w: %w", kv.ErrBadBackup, err)
	}
	return set, nil
}

// Verify reads every byte of a cut, and checks that its files are whole and fit together. It fails
// with kv.ErrBadBackup if they are not.
//
// If the cut is encrypted and m has no Cipher, Verify checks that each file is still the one that
// the host has checked and stored. It cannot tell whether anybody has a key that opens them.
func Verify(ctx context.Context, s Store, m Moment) error {
	c, err := Describe(ctx, s, m)
	if err != nil {
		return err
	}
	if c.Encrypted && m.cipher == nil {
		err = c.checkStored(ctx, newImpatient(s))
	} else {
		_, err = c.scan(ctx, s, func(group, i int, r io.Reader) (backupset.File, error) {
			return backupset.Scan(c.Groups[group].Objects[i], r)
		})
	}
	if err != nil {
		return fmt.Errorf("kvarchive: %w", err)
	}
	return nil
}

func (c Content) checkStored(ctx context.Context, s Store) error {
	for _, ch := range c.manifest.Chains {
		for _, r := range ch.Runs {
			if _, err := checkRun(ctx, s, c.manifest.Timeline, r, wait.NewLimiter(0)); err != nil {
				return err
			}
		}
	}
	return nil
}
