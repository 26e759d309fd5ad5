package badger

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/dgraph-io/badger/v4/table"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/guard"
)

// A node's directory:
//
//	META         owner, store ID, and how the directory was left (JSON; replaced as a whole)
//	CURRENT      the name of the database that is the base
//	store-<n>/   a Badger database: the base, or a leftover of a sync, which Open removes
//	staging-<n>  a staging store that is incomplete, or is being copied (see install.go)
//	damaged-<t>/ a store that was set aside (see aside.go)
//	LOCK         locked while the directory is open
const (
	metaFile    = "META"
	currentFile = "CURRENT"
	lockFile    = "LOCK"
	storePrefix = "store-"
	spoolPrefix = "staging-"
)

// dirFormat is the version of this layout. A release reads all versions up to its own.
const dirFormat = 1

// metaData is what META holds.
type metaData struct {
	Format  int
	Cluster string
	Node    cluster.NodeID
	Store   cluster.StoreID
	// Boot is the machine's boot ID when the directory was opened. It is "" if the system has none.
	Boot string
	// Sync is the sync mode of the process that has the directory open, or had it open last.
	Sync string
	// Clean says that the directory was closed, with everything on the disk.
	Clean bool
	// Files are the names and lengths of the database's files when the directory was closed. While
	// it is open, they are those files that could not change any more when it was opened.
	Files map[string]int64 `json:",omitempty"`
	// Ready says that the directory is complete. Before that, nothing was ever stored in it.
	Ready bool
	// File is the ID of the file that contains META (disk.FileID). In a copy of the directory, META
	// is in another file. File is then isCopy, until the data has a new identity. In memory, File
	// is "" unless it is isCopy.
	File string `json:",omitempty"`
	// Tabled is set from the first start after a crash until the store is checked. It is the highest
	// version that the tables had then. Badger adds what is in its logs to the tables, and a gap
	// could no longer be seen.
	Tabled *uint64 `json:",omitempty"`
	// Ends says what the value logs hold (EncodeEnds). A release that does not know it drops it. That
	// is right: such a release may also lose a value log and use its number again.
	Ends []byte `json:",omitempty"`
	// Openings are the last notes about groups that the node was about to open.
	Openings []storage.Opening `json:",omitempty"`
	// Sum is the checksum (sum). Earlier releases have none. In memory it is "".
	Sum string `json:",omitempty"`
}

// sum returns the checksum of META. It leaves out Boot and File: wrong ones only cost the data its
// identity. A later release must leave out the fields that it adds.
func (m metaData) sum() string {
	m.Boot, m.File, m.Sum = "", "", ""
	b, _ := json.Marshal(m) // write reports what cannot be encoded
	return fmt.Sprintf("%08x", crc32.Checksum(b, castagnoli))
}

// isDamaged reports whether META differs from its checksum. A later format may have another kind of
// checksum, so it counts as damaged only if the number of the format is all that is wrong.
func (m metaData) isDamaged() bool {
	if m.Format > dirFormat {
		m.Format = dirFormat
		return m.Sum == m.sum()
	}
	return m.Sum != "" && m.Sum != m.sum()
}

// isCopy cannot be the ID of a file.
const isCopy = "copy"

// directory is a node's open directory. An engine in memory has one without a path. Its methods are
// safe for concurrent use.
type directory struct {
	path string // "" in memory
	fs   disk.FS
	boot string // the machine's boot ID; "" if the system has none
	lock *os.File
	left left
	// tabled is the highest version in the tables that Open has found. What is above it comes from the
	// logs of memtables.
	tabled uint64
	// fileID returns the ID of a file. If it is nil, META does not say in which file it is.
	fileID func(path string) string

	writing sync.Mutex // held for a whole change of META; taken before mu, which is free meanwhile
	mu      sync.Mutex
	meta    metaData
	next    uint64 // the last number that a store or a staging file got
}

func (d *directory) node() cluster.NodeID {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.meta.Node
}

func (d *directory) store() cluster.StoreID {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.meta.Store
}

func (d *directory) ends() []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.meta.Ends
}

func (d *directory) setStore(id cluster.StoreID) error {
	return d.change(func(m *metaData) { m.Store = id })
}

// change replaces META. f makes the change.
func (d *directory) change(f func(*metaData)) error {
	d.writing.Lock()
	defer d.writing.Unlock()
	d.mu.Lock()
	m := d.meta
	d.mu.Unlock()
	f(&m)
	if err := d.write(m); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.meta = m
	return nil
}

func (d *directory) write(m metaData) error {
	if d.path == "" {
		return nil
	}
	return d.replace(metaFile, func(temp string) ([]byte, error) {
		if m.File == "" && d.fileID != nil {
			m.File = d.fileID(temp)
		}
		m.Sum = m.sum()
		b, err := json.MarshalIndent(m, "", "  ")
		if err != nil {
			return nil, fmt.Errorf("encode %s: %w", metaFile, err)
		}
		return append(b, '\n'), nil
	})
}

// replace writes a small file in one atomic and durable step. If the error is a *disk.UnsureError,
// the file may have been replaced.
func (d *directory) replace(name string, content func(temp string) ([]byte, error)) error {
	path := filepath.Join(d.path, name)
	if err := disk.ReplaceWith(d.fs, path, content); err != nil {
		return fmt.Errorf("write %s: %w", path, diskerr.Explain(d.path, err))
	}
	return nil
}

// newName returns a name that is not in use, for a store or a staging file.
func (d *directory) newName(prefix string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.next++
	return prefix + strconv.FormatUint(d.next, 10)
}

func (d *directory) file(name string) string { return filepath.Join(d.path, name) }

// current returns the name of the database that is the base, or "" if there is none.
func (d *directory) current() (string, error) {
	b, err := os.ReadFile(d.file(currentFile))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read %s: %w", currentFile, diskerr.Explain(d.path, err))
	}
	name, ok := strings.CutSuffix(string(b), "\n")
	if _, n := ours(name); !ok || n == 0 || !strings.HasPrefix(name, storePrefix) {
		return "", diskerr.Damaged("%s holds %q", d.file(currentFile), b[:min(len(b), 40)])
	}
	return name, nil
}

// setCurrent makes a database the base. The caller has flushed the database.
func (d *directory) setCurrent(name string) error {
	// Flush the database's own name first. Writing it into CURRENT does not do that.
	if err := d.fs.Sync(d.path); err != nil {
		return fmt.Errorf("flush %s: %w", d.path, diskerr.Explain(d.path, err))
	}
	return d.replace(currentFile, func(string) ([]byte, error) { return []byte(name + "\n"), nil })
}

// close notes how the directory was left, and unlocks it.
func (d *directory) close(clean bool) error {
	if d.path == "" {
		return nil
	}
	var err error
	if clean {
		var files map[string]int64
		if files, err = d.sizes(true); err == nil {
			err = d.flush(files)
		}
		if err == nil {
			err = d.change(func(m *metaData) { m.Clean, m.Files = true, files })
		}
	}
	return errors.Join(err, unlock(d.lock))
}

// flush flushes the closed base, because META is about to say that all of it is there.
func (d *directory) flush(files map[string]int64) error {
	dirs := map[string]bool{}
	for name := range files {
		path := d.file(filepath.FromSlash(name))
		if err := d.fs.Sync(path); err != nil {
			return fmt.Errorf("flush %s: %w", path, diskerr.Explain(d.path, err))
		}
		dirs[filepath.Dir(path)] = true
	}
	for dir := range dirs {
		if err := d.fs.Sync(dir); err != nil {
			return fmt.Errorf("flush %s: %w", dir, diskerr.Explain(d.path, err))
		}
	}
	return nil
}

var (
	names = regexp.MustCompile(`^(store|staging)-([1-9][0-9]{0,18})$`)
	// listed matches the names that META lists: files of a database that do not change.
	listed = regexp.MustCompile(`^store-[1-9][0-9]{0,18}/(MANIFEST|[0-9]{6,20}\.(sst|vlog))$`)
)

// ours reports whether a name is one that this package gives, and returns the number in it.
func ours(name string) (bool, uint64) {
	switch strings.TrimSuffix(name, disk.TempSuffix) {
	case metaFile, currentFile, lockFile:
		return true, 0
	}
	m := names.FindStringSubmatch(name)
	if m == nil {
		return false, 0
	}
	n, err := strconv.ParseUint(m[2], 10, 63)
	return err == nil, n
}

// sizes returns the lengths of the base's files. It leaves out tables that MANIFEST does not name,
// because Badger may be about to write them. Unless all is set, it also leaves out the files that
// still change: MANIFEST and the newest value log.
func (d *directory) sizes(all bool) (map[string]int64, error) {
	name, err := d.current()
	if err != nil {
		return nil, err
	}
	tables, _, err := guard.ReadManifest(filepath.Join(d.file(name), guard.ManifestFile))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w",
			filepath.Join(d.file(name), guard.ManifestFile), diskerr.Explain(d.path, err))
	}
	list, err := os.ReadDir(d.file(name))
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", d.file(name), diskerr.Explain(d.path, err))
	}
	files, newest, last := map[string]int64{}, "", uint64(0)
	for _, f := range list {
		ext := filepath.Ext(f.Name())
		fixed := ext == ".vlog"
		if ext == ".sst" {
			id, ok := table.ParseFileID(f.Name())
			_, listed := tables[id]
			fixed = ok && listed
		}
		if !fixed && !(all && f.Name() == guard.ManifestFile) {
			continue
		}
		info, err := f.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // a compaction has removed it meanwhile
		}
		if err != nil {
			return nil, fmt.Errorf("look at %s: %w", f.Name(), diskerr.Explain(d.path, err))
		}
		files[name+"/"+f.Name()] = info.Size()
		if ext == ".vlog" {
			id, err := strconv.ParseUint(strings.TrimSuffix(f.Name(), ext), 10, 64)
			if err == nil && id >= last {
				newest, last = name+"/"+f.Name(), id
			}
		}
	}
	if !all {
		delete(files, newest)
	}
	return files, nil
}

// foreign returns the error for a directory that this node must not use.
func foreign(f string, args ...any) error {
	return fmt.Errorf("%w: "+f, append([]any{storage.ErrForeign}, args...)...)
}
