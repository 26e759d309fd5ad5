package datadir

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/guard"
)

// TaintFile in the directory of a database says that a compaction has merged a damaged table. The
// new tables pass all checks, although they may be missing any key of that table. Open refuses the
// database until a repair or an operator has removed this empty file.
const TaintFile = "TAINTED"

// mergedPrefix, followed by the ID of a damaged table, names an empty file beside TaintFile. It
// tells a repair which compaction to undo. Without TaintFile, it shows that an operator has accepted
// the loss.
const mergedPrefix = "MERGED-"

// Taint durably notes that a compaction has merged the damaged table with an ID.
func Taint(fsys disk.FS, dir string, id uint64) error {
	// TaintFile must reach the disk first, because the second file alone means an accepted loss.
	if err := CreateEmpty(fsys, dir, TaintFile); err != nil {
		return err
	}
	return CreateEmpty(fsys, dir, mergedName(id))
}

func mergedName(id uint64) string { return mergedPrefix + strconv.FormatUint(id, 10) }

// CreateEmpty durably creates an empty file in the directory of a database, unless it exists.
func CreateEmpty(fsys disk.FS, dir, name string) error {
	f, err := fsys.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_WRONLY)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), fsys.Sync(dir))
}

// IsTainted reports whether a database has TaintFile.
func IsTainted(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, TaintFile))
	return err == nil
}

// TaintError returns the error of a database in which a compaction has merged a damaged table. It
// matches storage.ErrDamaged.
func TaintError(dir string) error {
	return fmt.Errorf("%w: a compaction has merged a damaged table; if this is the only copy, "+
		"restore a backup or run `kvctl repair -dir DIR`; if neither is possible, remove %s, and "+
		"accept that many keys may be missing or outdated",
		storage.ErrDamaged, filepath.Join(dir, TaintFile))
}

// notedAsMerged returns the IDs that Taint has got.
func notedAsMerged(dir string) (ids []uint64, err error) {
	list, err := os.ReadDir(dir)
	for _, f := range list {
		number, found := strings.CutPrefix(f.Name(), mergedPrefix)
		if id, err := strconv.ParseUint(number, 10, 64); found && err == nil {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// MergedDamage returns the damaged tables that compactions have merged in a closed database. noted
// are those that Taint has got. unnoted are those whose process died between the compaction and the
// check of its inputs, so that their files are still there.
func MergedDamage(dir string, dk *pb.DataKey) (noted, unnoted []uint64, err error) {
	noted, err = notedAsMerged(dir)
	if err != nil {
		return nil, nil, err
	}
	changes, err := guard.ReadChanges(filepath.Join(dir, guard.ManifestFile))
	if err != nil {
		return nil, nil, err
	}
	removed, reusable := removedTables(changes)
	for _, id := range removed {
		if slices.Contains(noted, id) || !HasTableFile(dir, id) {
			continue
		}
		err := guard.Tables{Dir: dir, Key: dk}.Verify(id, guard.Keys{})
		if reusable[id] && guard.IsBadIndex(err) {
			continue // it is a new table that the process had not finished
		}
		if errors.Is(err, storage.ErrDamaged) {
			unnoted = append(unnoted, id)
		} else if err != nil {
			return nil, nil, err
		}
	}
	return noted, unnoted, nil
}

// removedTables returns the tables that compactions have removed. After a start, Badger numbers new
// tables from the highest ID that it still has. reusable has the IDs that it may thus have given to
// another table.
func removedTables(changes []guard.Change) (removed []uint64, reusable map[uint64]bool) {
	var live []uint64 // sorted
	isRemoved := map[uint64]bool{}
	reusable = map[uint64]bool{}
	for _, change := range changes {
		for id := range change.Added {
			i, _ := slices.BinarySearch(live, id)
			live = slices.Insert(live, i, id)
			delete(isRemoved, id)
			delete(reusable, id)
		}
		for _, id := range change.Removed {
			if i, found := slices.BinarySearch(live, id); found {
				live = slices.Delete(live, i, i+1)
			}
			isRemoved[id] = true
		}
		if len(change.Added) > 0 {
			continue // a new table has a higher ID than its inputs
		}
		for id := range isRemoved {
			reusable[id] = reusable[id] || len(live) == 0 || id > live[len(live)-1]
		}
	}
	return slices.Sorted(maps.Keys(isRemoved)), reusable
}

// HasTableFile reports whether the file of a table may still have its content. Badger empties and
// removes it once a compaction has replaced the table, and no iterator reads it.
func HasTableFile(dir string, id uint64) bool {
	info, err := os.Stat(table.NewFilename(id, dir))
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	return info.Size() > 0
}

// verifyMerged makes up for the checks of compactions that the last process did not get to. With
// taints, it notes what it finds, so that an operator can accept it.
func (d *Dir) verifyMerged(dir string, dk *pb.DataKey, taints bool) error {
	if d.Left.Closed || d.Left.Copied { // a copy may have a part of a file that was being removed
		return nil
	}
	_, unnoted, err := MergedDamage(dir, dk)
	if err != nil || len(unnoted) == 0 {
		return err
	}
	for _, id := range unnoted {
		if !taints {
			break
		}
		if err := Taint(d.FS, dir, id); err != nil {
			return errors.Join(TaintError(dir), err)
		}
	}
	return TaintError(dir)
}

// AcceptTaint prepares a database whose TaintFile an operator has removed. Keys may be missing, so
// it lets Open count those of an only copy anew.
func AcceptTaint(fsys disk.FS, dir string, alone bool) error {
	ids, err := notedAsMerged(dir)
	if err != nil || len(ids) == 0 {
		return err
	}
	if alone {
		if err := CreateEmpty(fsys, dir, guard.RecountFile); err != nil {
			return err
		}
	}
	return ClearTaint(fsys, dir)
}

// ClearTaint durably removes the files that Taint has made.
func ClearTaint(fsys disk.FS, dir string) error {
	ids, err := notedAsMerged(dir)
	if err != nil {
		return err
	}
	names := []string{TaintFile}
	for _, id := range ids {
		names = append(names, mergedName(id))
	}
	for _, name := range names {
		err := fsys.Remove(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return fsys.Sync(dir)
}
