package datadir

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/storage"
)

// A host keeps a node's directory inside its own. So a store moves down when a standalone node
// becomes a host, and up on the way back. Renaming the whole would not do, because the directory is
// often a mount point. Package kvhost keeps others out meanwhile.

// FormerHostPrefix begins the name of a folder with the other files of a host that has become a
// standalone node. Nothing reads it.
const FormerHostPrefix = "former-host-"

func isOfHost(list []fs.DirEntry) bool {
	return slices.ContainsFunc(list, func(f fs.DirEntry) bool { return f.Name() == "host.json" })
}

// IsStandalone reports whether a directory holds a store that belongs to no cluster. A cluster may
// have the name "", so only the incarnation tells its members.
func IsStandalone(dir string) bool {
	b, err := os.ReadFile(filepath.Join(dir, MetaFile))
	var m Meta
	return err == nil && json.Unmarshal(b, &m) == nil && !m.isDamaged() &&
		m.Cluster == "" && m.Incarnation == 0
}

// Lock locks a directory as Open does. Unlock releases it.
func Lock(dir string) (*os.File, error) { return lock(filepath.Join(dir, LockFile)) }

// CheckUnused returns an error if a store is open in a directory. Call it before you remove one:
// when Close gives up on a hung disk, the store goes on running, and would later write into the
// next directory of that name.
func CheckUnused(dir string) error {
	f, err := Lock(dir)
	if errors.Is(err, storage.ErrLocked) {
		return fmt.Errorf("%w: %w: a store still runs in %s",
			kverr.ErrStorage, storage.ErrLocked, dir)
	}
	if err == nil {
		_ = Unlock(f) // closing the file ends the lock too
	}
	return nil
}

// Move moves a closed store into another directory, which exists. Its lock file stays. META moves
// last, so a call that was interrupted can be repeated while from has it.
func Move(fsys disk.FS, from, to string) error {
	list, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	var names []string
	for _, f := range list {
		name := f.Name()
		known, _ := ParseName(name)
		if known && name != MetaFile && name != LockFile || strings.HasPrefix(name, AsidePrefix) {
			names = append(names, name)
		}
	}
	if err := moveAll(fsys, from, to, names); err != nil {
		return err
	}
	return moveAll(fsys, from, to, []string{MetaFile})
}

// Disown takes a store out of its cluster, and gives it to a node. "" stands for the first node of
// the host that has it now. The caller keeps others from opening it.
func Disown(fsys disk.FS, dir string, node cluster.NodeID) error {
	if _, err := os.Stat(filepath.Join(dir, MetaFile)); err != nil {
		return err // ReadMeta would begin an empty store
	}
	d := &Dir{Path: dir, FS: fsys, fileID: disk.FileID}
	if err := d.ReadMeta(&Options{}); err != nil {
		return err
	}
	return d.ChangeMeta(func(m *Meta) {
		m.Node = cmp.Or(node, cluster.NodeID(m.Node.Host()))
		m.Cluster = ""
		m.Incarnation = 0
	})
}
