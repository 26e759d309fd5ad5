package backupset

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/packed"
)

// maxChain is how many files a group has in a directory at most. Then comes a full one.
const maxChain = 32

// ErrMisfit means that each file is intact, but together they are no backup.
var ErrMisfit = errors.New("the groups have changed meanwhile")

// ErrPlain refuses a backup that would follow an encrypted one in the open, probably by mistake.
var ErrPlain = errors.New("it is encrypted, and the new backup would not be")

// Draft is a directory that is being written. Its writer sets Stale, Cut and WhyNoCut. It sets
// Slots if it knows which ones the files must hold, and Placement if it knows that.
type Draft struct {
	Set
	fs         disk.FS
	dir        string
	earlier    map[cluster.GroupID]Chain
	earlierKey string
	names      map[cluster.GroupID]string // of the groups that have a new file
	packer     *packed.Packer             // nil: new files are plain
	packed     map[cluster.GroupID]File   // the new files that are packed
}

// Write makes a new directory, with the files that fill creates. They may build on earlier, a set
// that was read. The directory appears only when it is complete, checked and flushed.
func Write(
	ctx context.Context, fsys disk.FS, target string, earlier Set, fill func(*Draft) error,
) (_ Set, err error) {
	target = filepath.Clean(target)
	if _, err := os.Lstat(target); err == nil {
		return Set{}, fmt.Errorf("%s: %w, and a backup overwrites nothing; name a new directory",
			target, os.ErrExist)
	}
	above := filepath.Dir(target)
	d := &Draft{Set: Set{Format: PlainFormat, Made: time.Now().UTC()}, fs: fsys,
		dir:     filepath.Join(above, ".partial-backup-"+rand.Text()),
		earlier: map[cluster.GroupID]Chain{}, names: map[cluster.GroupID]string{},
		earlierKey: earlier.Key, packed: map[cluster.GroupID]File{}}
	for _, g := range earlier.Groups {
		if len(g.Files) < maxChain {
			d.earlier[g.Last().History.Group] = g
		}
	}
	if err := fsys.Mkdir(d.dir); err != nil {
		return Set{}, err
	}
	if err = fill(d); err == nil {
		err = d.finish(ctx)
	}
	if err == nil {
		err = fsys.Rename(d.dir, target)
	}
	if err == nil {
		d.dir = target
		err = fsys.Sync(above)
	}
	if err != nil {
		return Set{}, errors.Join(err, fsys.RemoveAll(d.dir))
	}
	return d.Set, nil
}

// Since returns the versions on which the new files may build.
func (d *Draft) Since() map[cluster.GroupID]cluster.Version {
	since := map[cluster.GroupID]cluster.Version{}
	for id, g := range d.earlier {
		if d.earlierKey == d.Key {
			since[id] = g.Files[len(g.Files)-1].Version
		}
	}
	return since
}

// Pack makes Save compress the files, and encrypt them if c is not nil. Call it before Since: no
// file builds on one with another key.
func (d *Draft) Pack(c packed.Cipher) {
	d.packer, d.Key = &packed.Packer{Cipher: c}, packed.KeyOf(c)
}

// Save is Create for a file that arrives. It checks that on the way, so that a transfer that fails
// can be repeated.
func (d *Draft) Save(id cluster.GroupID, name string, content io.Reader) error {
	out, err := d.Create(id, name)
	if err != nil {
		return err
	}
	var f File
	scan := func(w io.Writer) (err error) {
		f, err = Scan(d.newPath(id), io.TeeReader(content, w))
		return err
	}
	if d.packer == nil {
		return errors.Join(scan(out), out.Close())
	}
	m, err := d.packer.Pack(out, scan)
	s := f.Summary
	f.Packed = &Packed{m, s.Cluster, s.History.Group, s.Slots, s.Since}
	d.packed[id] = f
	return errors.Join(err, out.Close())
}

// Create creates or replaces the new file of a group. The caller closes it. Write flushes it later,
// when the cluster no longer keeps anything for the backup.
func (d *Draft) Create(id cluster.GroupID, name string) (io.WriteCloser, error) {
	d.names[id] = name
	return d.fs.OpenFile(d.newPath(id), os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
}

func (d *Draft) newPath(id cluster.GroupID) string {
	return filepath.Join(d.dir, id.String()+".new")
}

func (d *Draft) finish(ctx context.Context) error {
	if len(d.names) == 0 {
		return errors.New("the cluster has no groups")
	}
	for id, name := range d.names {
		files, err := d.finishGroup(ctx, id)
		if err != nil {
			return err
		}
		d.Groups = append(d.Groups, Chain{Name: name, Files: files})
		if slices.ContainsFunc(files, func(f File) bool { return f.Packed != nil }) {
			d.Format = packedFormat
		}
	}
	if err := d.Arrange(); err != nil {
		return fmt.Errorf("%w: %w", ErrMisfit, err)
	}
	text, err := d.Encode()
	if err != nil {
		return err
	}
	return disk.Replace(d.fs, filepath.Join(d.dir, ManifestName), text) // flushes all names
}

// finishGroup checks a new file, and puts the earlier ones that it needs beside it.
func (d *Draft) finishGroup(ctx context.Context, id cluster.GroupID) (files []File, _ error) {
	var err error
	f, isPacked := d.packed[id]
	if isPacked {
		err = f.compare(ctx)
	} else {
		f, err = File{Path: d.newPath(id)}.read(ctx)
	}
	if err == nil {
		err = d.fs.Sync(f.Path)
	}
	if err != nil {
		return nil, err
	}
	if f.Summary.Since > 0 {
		files = slices.Clone(d.earlier[id].Files)
	}
	files = append(files, f)
	for i := range files {
		files[i].Name = fmt.Sprintf("%s.%d.backup", id, i)
		bring := d.linkOrCopy
		if i == len(files)-1 {
			bring = d.fs.Rename
		}
		if err := bring(files[i].Path, filepath.Join(d.dir, files[i].Name)); err != nil {
			return nil, err
		}
	}
	return files, nil
}

func (d *Draft) linkOrCopy(from, to string) error {
	from, err := filepath.EvalSymlinks(from)
	if err != nil || os.Link(from, to) == nil {
		return err
	}
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := d.fs.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	if _, err = io.Copy(out, in); err == nil {
		err = out.Sync()
	}
	return errors.Join(err, out.Close())
}
