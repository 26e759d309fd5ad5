package datadir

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
	"github.com/hessonite/kv/internal/storage/crypt"
)

// Options say which directory to open, and for whom.
type Options struct {
	Dir      string
	InMemory bool           // there are no files, and Dir is not used
	Node     cluster.NodeID // "": the one in the directory, or a new one
	Cluster  string         // "" is not checked
	Sync     string         // the name of the sync mode
	Keys     crypt.Keys     // one of them must be that of an encrypted directory
	// Incarnation is that of the node, if it belongs to a cluster.
	Incarnation cluster.Incarnation

	// Tests set the following fields. Each may be nil.

	FS       disk.FS
	BootID   func() string
	VolumeID func(path string) string
	FileID   func(path string) string
	OpenErr  func() error
}

// SyncAlways is the name of the sync mode that loses nothing when the power fails.
const SyncAlways = "always"

// Open locks the directory and reads META. It changes nothing that was there. A new
// directory gets a META that is not ready.
func Open(o *Options) (d *Dir, err error) {
	if o.InMemory {
		d = &Dir{}
		d.Meta = newMeta(o)
		return d, nil
	}
	if runtime.GOOS == "windows" {
		return nil, fmt.Errorf("data in a directory is not supported on Windows, where it could "+
			"not be made durable; run the program in WSL, with the directory in WSL's own file "+
			"system: %w", errors.ErrUnsupported)
	}
	if o.OpenErr != nil {
		if err := o.OpenErr(); err != nil {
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
	fsys := cmp.Or[disk.FS](o.FS, disk.OS{})
	if err := disk.MkdirAll(fsys, path); err != nil {
		return nil, fmt.Errorf("make %s: %w", path, diskerr.Explain(path, err))
	}
	d = &Dir{Path: path, FS: fsys, boot: bootID(o), inc: o.Incarnation, fileID: o.FileID}
	d.volume = volumeID(path)
	if o.VolumeID != nil {
		d.volume = o.VolumeID(path)
	}
	if d.fileID == nil {
		d.fileID = disk.FileID
	}
	list, err := os.ReadDir(path)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", path, diskerr.Explain(path, err))
	}
	if err := d.mine(list); err != nil {
		return nil, err
	}
	if d.Lock, err = lock(d.File(LockFile)); err != nil {
		return nil, fmt.Errorf("lock %s: %w", path, diskerr.Explain(path, err))
	}
	held := d.Lock
	defer func() {
		if err != nil {
			err = errors.Join(err, Unlock(held))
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
	if err := d.ReadMeta(o); err != nil {
		return nil, err
	}
	if err := d.findKey(o.Keys); err != nil {
		return nil, err
	}
	return d, nil
}

// mine verifies that nobody else keeps anything in the directory.
func (d *Dir) mine(list []fs.DirEntry) error {
	d.listsMeta = false
	others := ""
	for _, f := range list {
		known, n := ParseName(f.Name())
		switch {
		case f.Name() == MetaFile:
			d.listsMeta = true
		case f.Name() == "lost+found", strings.HasPrefix(f.Name(), AsidePrefix),
			strings.HasPrefix(f.Name(), FormerHostPrefix):
		case !known && isOfHost(list):
			return foreign("%s is the directory of a host; open it with kvhost, or make it that "+
				"of a standalone node: `kvctl standalone -dir DIR`", d.Path)
		case !known:
			return foreign("%s holds %q; name a directory for this node alone", d.Path, f.Name())
		case f.Name() == CurrentFile || n > 0:
			others = f.Name()
		}
		d.next = max(d.next, n)
	}
	if !d.listsMeta && others != "" {
		return diskerr.Damaged("%s holds %s, but no %s", d.Path, others, MetaFile)
	}
	return nil
}

func newMeta(o *Options) Meta {
	m := Meta{
		Format:  Format,
		Cluster: o.Cluster,
		Node:    o.Node,
		Store:   cluster.NewStoreID(),
		Sync:    o.Sync,
	}
	if m.Node == "" {
		m.Node = cluster.NodeID(cluster.NewID().String())
	}
	return m
}

// ReadMeta reads META, or writes the first one.
func (d *Dir) ReadMeta(o *Options) error {
	b, err := os.ReadFile(d.File(MetaFile))
	// Open removes all databases of a new directory, so one that lists META is none.
	if errors.Is(err, fs.ErrNotExist) && !d.listsMeta {
		d.Meta = newMeta(o)
		d.Left = d.howLeft(d.Meta)
		return d.WriteMeta(d.Meta)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", d.File(MetaFile), diskerr.Explain(d.Path, err))
	}
	var m Meta
	if err := json.Unmarshal(b, &m); err != nil {
		return diskerr.Damaged("%s: %w", d.File(MetaFile), err)
	}
	switch {
	case m.isDamaged():
		return diskerr.Damaged("%s does not match its checksum", d.File(MetaFile))
	case m.Format > lastFormat:
		return foreign("%s has format %d, this release knows %d; use a newer release",
			d.Path, m.Format, lastFormat)
	case m.Format > largeFormats:
		m.Large, m.Format = true, m.Format-largeFormats
	}
	if m.Format > summedFormats {
		m.Summed, m.Format = true, m.Format-summedFormats
	}
	switch {
	case m.Format < 1 || m.Node == "" || len(m.Node) > cluster.MaxNodeID || m.Store.IsZero(),
		(m.Format > JournalFormat) != (m.Key != ""), m.Base != "" && !IsDatabase(m.Base):
		return diskerr.Damaged("%s is not complete", d.File(MetaFile))
	case o.Node != "" && o.Node != m.Node:
		return foreign("%s belongs to node %q, this is node %q; name the directory of this one, "+
			"or an empty one",
			d.Path, m.Node, o.Node)
	case o.Cluster != "" && m.Cluster != "" && o.Cluster != m.Cluster:
		return foreign("%s belongs to cluster %q, this is cluster %q; name the directory of this "+
			"one, or an empty one",
			d.Path, m.Cluster, o.Cluster)
	}
	for name := range m.Files {
		if !listed.MatchString(name) {
			return diskerr.Damaged("%s names the file %q", d.File(MetaFile), name)
		}
	}
	if m.Key != "" {
		m.Format -= encryptedFormats
	}
	m.Cluster, m.Sum = cmp.Or(m.Cluster, o.Cluster), ""
	if m.File == isCopy || d.fileID != nil && disk.OtherFile(m.File, d.fileID(d.File(MetaFile))) {
		m.File = isCopy
	} else {
		m.File = ""
	}
	d.Meta, d.Left = m, d.howLeft(m)
	return nil
}

// left is how the last process left a directory. It is determined once, because Open then changes
// what it depends on.
type left struct {
	// Closed says that the last process closed the directory.
	Closed bool
	// Journaled says that the last process had a journal, and did not close the directory.
	Journaled bool
	// Copied says that the directory is a copy. Its original may have been used since.
	Copied bool
	// Claims says that the directory is a copy of one that a member had closed. It lacks nothing if
	// the cluster has seen no later incarnation of the node.
	Claims bool
	// Died is the incarnation that had the directory open last, if that did not close it.
	Died cluster.Incarnation
	// Mixed says that the directory is a copy of one that was not closed: it was open, or its
	// process had died. The files may be of different moments.
	Mixed bool
	// Torn says that what was written last may be missing or incomplete. Either the directory is
	// mixed, or the machine or the file system, and not only the process, may have stopped before
	// the directory was closed.
	Torn bool
	// Whole says that nothing that was acknowledged can be missing. With Claims, the cluster checks
	// that.
	Whole bool
}

func (d *Dir) howLeft(m Meta) left {
	l := left{Closed: m.Clean, Journaled: m.Format == JournalFormat, Copied: m.File == isCopy}
	l.Mixed = l.Copied && !m.Clean
	remounted := m.Volume != "" && d.volume != "" && m.Volume != d.volume
	l.Torn = l.Mixed || !m.Clean && (m.Boot == "" || m.Boot != d.boot || remounted)
	l.Claims = l.Copied && m.Clean && m.Incarnation != 0 && d.inc != 0
	l.Whole = l.Claims || !l.Copied && (!m.Ready || !l.Torn || m.Sync == SyncAlways)
	if !m.Clean {
		l.Died = m.Incarnation
	}
	return l
}

// Starting notes that the directory is not closed, before Badger changes the first file of the
// database. A copy makes its claim in the same step, so that it outlasts a crash.
func (d *Dir) Starting(name string) error {
	if d.Left.Mixed {
		return d.flushCopy(name)
	}
	if !d.Meta.Clean {
		// META says so already. Its boot ID must stay, because it shows that something may be
		// missing.
		return nil
	}
	if d.Left.Claims {
		if err := d.settleCopy(name); err != nil {
			return err
		}
	}
	return d.ChangeMeta(func(m *Meta) {
		if d.Left.Claims {
			m.Store, m.File = cluster.NewCopyID(m.Store, m.Incarnation), ""
		}
		m.Clean = false
		m.Files = nil
		m.Boot = d.boot
		m.Volume = d.volume
		m.Incarnation = d.inc
	})
}

// NoteTabled keeps tabled for later starts if this one does not get to its end.
func (d *Dir) NoteTabled() error {
	if d.Left.Closed {
		return nil
	}
	if d.Meta.Tabled != nil {
		d.Tabled = *d.Meta.Tabled
		return nil
	}
	tabled := d.Tabled
	return d.ChangeMeta(func(m *Meta) { m.Tabled = &tabled })
}

// Started notes that the directory is in use from now on. Nothing is acknowledged before that note
// is on the disk. The data keeps its store ID only if nothing that was acknowledged can be missing.
func (d *Dir) Started(syncMode string) (kept bool, err error) {
	if d.Path == "" {
		return true, nil
	}
	files, err := d.sizes(false)
	if err != nil {
		return false, err
	}
	return d.Left.Whole, d.ChangeMeta(func(m *Meta) {
		if !d.Left.Whole {
			m.Store = d.NewStoreID()
		}
		m.Format = JournalFormat
		m.File = ""
		m.Tabled = nil
		m.Incarnation = d.inc
		m.Volume, m.Ends = d.volume, nil
		m.Boot = d.boot
		m.Sync = syncMode
		m.Clean = false
		m.Files = files
		m.Ready = true
	})
}
