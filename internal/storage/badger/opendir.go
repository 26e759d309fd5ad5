package badger

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
)

// openDirectory locks the directory and reads META. It changes nothing that was there. A new
// directory gets a META that is not ready.
func openDirectory(o *Options) (d *directory, err error) {
	if o.InMemory {
		d = &directory{}
		d.meta = newMeta(o)
		return d, nil
	}
	if runtime.GOOS == "windows" {
		return nil, fmt.Errorf("data in a directory is not supported on windows, where it could not be made durable: %w",
			errors.ErrUnsupported)
	}
	if o.Hooks.OpenErr != nil {
		if err := o.Hooks.OpenErr(); err != nil {
			return nil, diskerr.Explain(o.Dir, err)
		}
	}
	path, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, fmt.Errorf("directory %q: %w", o.Dir, err)
	}
	if err := notWithin(path); err != nil {
		return nil, err
	}
	if err := disk.MkdirAll(o.Hooks.fs(), path); err != nil {
		return nil, fmt.Errorf("make %s: %w", path, diskerr.Explain(path, err))
	}
	d = &directory{path: path, fs: o.Hooks.fs(), boot: bootID(&o.Hooks), fileID: o.Hooks.fileID}
	list, err := os.ReadDir(path)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", path, diskerr.Explain(path, err))
	}
	if err := d.mine(list); err != nil {
		return nil, err
	}
	if d.lock, err = lock(d.file(lockFile)); err != nil {
		return nil, fmt.Errorf("lock %s: %w", path, diskerr.Explain(path, err))
	}
	held := d.lock
	defer func() {
		if err != nil {
			err = errors.Join(err, unlock(held))
		}
	}()
	// Another process may have had the directory between the list and the lock. It may have made a
	// database with the next number.
	if list, err = os.ReadDir(path); err != nil {
		return nil, fmt.Errorf("list %s: %w", path, diskerr.Explain(path, err))
	}
	if err := d.mine(list); err != nil {
		return nil, err
	}
	if err := d.read(o); err != nil {
		return nil, err
	}
	return d, nil
}

// mine verifies that nobody else keeps anything in the directory.
func (d *directory) mine(list []fs.DirEntry) error {
	meta, others := false, ""
	for _, f := range list {
		known, n := ours(f.Name())
		switch {
		case f.Name() == metaFile:
			meta = true
		case f.Name() == "lost+found", strings.HasPrefix(f.Name(), asidePrefix):
		case !known:
			return foreign("%s holds %q; name a directory for this node alone", d.path, f.Name())
		case f.Name() == currentFile || n > 0:
			others = f.Name()
		}
		d.next = max(d.next, n)
	}
	if !meta && others != "" {
		return diskerr.Damaged("%s holds %s, but no %s", d.path, others, metaFile)
	}
	return nil
}

func newMeta(o *Options) metaData {
	m := metaData{
		Format:  dirFormat,
		Cluster: o.Cluster,
		Node:    o.Node,
		Store:   cluster.NewStoreID(),
		Sync:    o.Sync.Mode.String(),
	}
	if m.Node == "" {
		m.Node = cluster.NodeID(cluster.NewID().String())
	}
	return m
}

// read reads META, or writes the first one.
func (d *directory) read(o *Options) error {
	b, err := os.ReadFile(d.file(metaFile))
	if errors.Is(err, fs.ErrNotExist) {
		d.meta = newMeta(o)
		d.left = d.meta.left(d.boot)
		return d.write(d.meta)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", d.file(metaFile), diskerr.Explain(d.path, err))
	}
	var m metaData
	if err := json.Unmarshal(b, &m); err != nil {
		return diskerr.Damaged("%s: %w", d.file(metaFile), err)
	}
	switch {
	case m.isDamaged():
		return diskerr.Damaged("%s does not match its checksum", d.file(metaFile))
	case m.Format > dirFormat:
		return foreign("%s has format %d, this release knows %d; use a newer release",
			d.path, m.Format, dirFormat)
	case m.Format < 1 || m.Node == "" || len(m.Node) > cluster.MaxNodeID || m.Store.IsZero():
		return diskerr.Damaged("%s is not complete", d.file(metaFile))
	case o.Node != "" && o.Node != m.Node:
		return foreign("%s belongs to node %q, this is node %q; name the directory of this one, or an empty one",
			d.path, m.Node, o.Node)
	case o.Cluster != "" && m.Cluster != "" && o.Cluster != m.Cluster:
		return foreign("%s belongs to cluster %q, this is cluster %q; name the directory of this one, or an empty one",
			d.path, m.Cluster, o.Cluster)
	}
	for name := range m.Files {
		if !listed.MatchString(name) {
			return diskerr.Damaged("%s names the file %q", d.file(metaFile), name)
		}
	}
	m.Cluster, m.Sum = cmp.Or(m.Cluster, o.Cluster), ""
	if m.File == isCopy || d.fileID != nil && disk.OtherFile(m.File, d.fileID(d.file(metaFile))) {
		m.File = isCopy
	} else {
		m.File = ""
	}
	d.meta, d.left = m, m.left(d.boot)
	return nil
}

// left is how the last process left a directory. It is determined once, because Open then changes
// what it depends on.
type left struct {
	// closed says that the last process closed the directory.
	closed bool
	// copied says that the directory is a copy. Its original may have been used since.
	copied bool
	// mixed says that the directory is a copy of one that was not closed: it was open, or its
	// process had died. The files may be of different moments.
	mixed bool
	// torn says that what was written last may be missing or incomplete. Either the directory is
	// mixed, or the machine, and not only the process, may have stopped before the directory was
	// closed.
	torn bool
	// whole says that nothing that was acknowledged can be missing.
	whole bool
}

func (m *metaData) left(boot string) left {
	l := left{closed: m.Clean, copied: m.File == isCopy}
	l.mixed = l.copied && !m.Clean
	l.torn = l.mixed || !m.Clean && (m.Boot == "" || m.Boot != boot)
	l.whole = !l.copied && (!m.Ready || !l.torn || m.Sync == SyncAlways.String())
	return l
}

// starting notes that the directory is not closed, before Badger changes the first file.
func (d *directory) starting() error {
	if !d.meta.Clean {
		// META says so already. Its boot ID must stay, because it shows that something may be
		// missing.
		return nil
	}
	return d.change(func(m *metaData) { m.Clean, m.Files, m.Boot = false, nil, d.boot })
}

// noteTabled keeps tabled for later starts if this one does not get to its end.
func (d *directory) noteTabled() error {
	if d.left.closed {
		return nil
	}
	if d.meta.Tabled != nil {
		d.tabled = *d.meta.Tabled
		return nil
	}
	tabled := d.tabled
	return d.change(func(m *metaData) { m.Tabled = &tabled })
}

// started notes that the directory is in use from now on. Nothing is acknowledged before that note
// is on the disk. The data keeps its store ID only if nothing that was acknowledged can be missing.
func (d *directory) started(o *Options) (kept bool, err error) {
	if d.path == "" {
		return true, nil
	}
	files, err := d.sizes(false)
	if err != nil {
		return false, err
	}
	return d.left.whole, d.change(func(m *metaData) {
		if !d.left.whole {
			m.Store = cluster.NewStoreID()
		}
		m.File, m.Tabled = "", nil
		if d.left.torn { // the number of a value log that was lost is used again
			m.Ends = nil
		}
		m.Boot, m.Sync, m.Clean, m.Files, m.Ready = d.boot, o.Sync.Mode.String(), false, files, true
	})
}
