package kvhost

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
)

// What a host keeps in Options.Dir.
const (
	ownerFile  = "host.json"
	voterDir   = "raft"
	nodeDir    = "data"    // of the first node; see dirOf
	retiredDir = "retired" // of a node, while it is being removed
	// restoringDir holds what Restore has made so far.
	restoringDir = "restoring"
	// adoptingDir is empty. It stands until the data of a standalone node is that of a cluster.
	adoptingDir = "adopting"
	// leavingDir is the directory of the node that Standalone is moving up.
	leavingDir = "leaving"
	// voterMark is a file that package consensus puts into voterDir at its first start. The log
	// proves nothing: other programs keep a raft/raft.db too.
	voterMark = "raft.origin"
)

// owner is the content of ownerFile. The voter opens before the node and does not know whose
// directory it has. Without this file, it would vote with another host's log for a moment.
type owner struct {
	Format  int    `json:"format"`
	Cluster string `json:"cluster"`
	ID      string `json:"id"`
	Addr    string `json:"addr"` // as last advertised, for Recover
	lists          // earlier releases write none
	// Sum tells a flipped bit from another owner. Earlier releases write none, and ignore it.
	Sum string `json:"sum,omitempty"`
}

// lists is what a host remembers of Options.Peers, as IDs with commas.
type lists struct {
	// Settled are the peers by which the cluster last went, as far as this host knows.
	Settled string `json:"peers,omitempty"`
	// Tried are other peers with which the host has run since. The cluster may have followed them
	// half-way, so going back to Settled is a change too.
	Tried string `json:"tried,omitempty"`
}

func (o owner) summed() owner {
	text := fmt.Appendf(nil, "%d\n%s\n%s\n%s", o.Format, o.Cluster, o.ID, o.Addr)
	if o.lists != (lists{}) {
		text = fmt.Appendf(text, "\n%s\n%s", o.Settled, o.Tried)
	}
	o.Sum = fmt.Sprintf("%08x", crc32.ChecksumIEEE(text))
	return o
}

const (
	ownerFormat = 1
	// leveledFormat has the same fields. It marks the directory of a cluster that has reached
	// firstNotedLevel, so that earlier releases refuse it.
	leveledFormat   = 2
	firstNotedLevel = 6
	// lastFormat is that of the highest level: each further level adds one.
	lastFormat    = leveledFormat + int(cluster.MaxLevel) - firstNotedLevel
	maxOwnerBytes = 16 << 10
)

func (c *settings) owner() owner {
	return owner{Format: ownerFormat, Cluster: c.Cluster, ID: c.ID, Addr: c.Advertise}.summed()
}

// readOwner returns the owner of a directory, or the zero owner if none is noted.
func readOwner(dir string) (owner, error) {
	f, err := os.Open(filepath.Join(dir, ownerFile))
	if errors.Is(err, fs.ErrNotExist) {
		return owner{}, nil
	} else if err != nil {
		return owner{}, diskError(err)
	}
	defer f.Close()
	o, err := decodeOwner(f)
	if err != nil {
		return owner{}, fmt.Errorf("%w: %s: %w", kv.ErrStorage, f.Name(), err)
	}
	return o, nil
}

func decodeOwner(r io.Reader) (o owner, err error) {
	err = json.NewDecoder(io.LimitReader(r, maxOwnerBytes)).Decode(&o)
	if errors.As(err, new(*fs.PathError)) {
		return o, fmt.Errorf("%w: %w", kv.ErrDisk, err)
	}
	switch sound := o.Sum == "" || o == o.summed(); {
	case sound && o.Format > lastFormat:
		return o, fmt.Errorf("%w: a later release wrote it, in format %d", kv.ErrForeign, o.Format)
	case !sound || err != nil || o.Format < 1 || o.Cluster == "" || o.ID == "":
		return o, fmt.Errorf("%w; the host writes it anew when it starts", kv.ErrDamaged)
	}
	return o, nil
}

// checkDir refuses a directory that is not this host's. It changes nothing.
func (c *settings) checkDir() error {
	if c.Dir == "" {
		return nil
	}
	if holds(c.Dir, leavingDir) {
		return fmt.Errorf("%w: %w: %s is half-way to a standalone node; "+
			"the command is `kvctl standalone -dir DIR`", kv.ErrStorage, kv.ErrForeign, c.Dir)
	}
	if badger.Exists(c.Dir) && !datadir.IsStandalone(c.Dir) {
		return fmt.Errorf("%w: %w: %s is the directory of a node of a cluster, or is damaged; "+
			"name the directory of a host, or of a standalone node", kv.ErrStorage, kv.ErrForeign,
			c.Dir)
	}
	if holds(c.Dir, restoringDir) {
		return fmt.Errorf("%w: %w: a restore into %s has not finished; repeat it",
			kv.ErrStorage, kv.ErrDamaged, c.Dir)
	}
	if name := foreignDatabase(c.Dir); name != "" {
		return fmt.Errorf("%w: %w: %s holds %q of another database; "+
			"name a directory for this host alone",
			kv.ErrStorage, kv.ErrForeign, c.Dir, name)
	}
	o, err := readOwner(c.Dir)
	if errors.Is(err, kv.ErrDamaged) { // as without the file, the node checks whose data it has
		c.Logger.Warn("the file that names this directory's owner is damaged", "error", err)
		return nil
	}
	if o != (owner{}) && (o.Cluster != c.Cluster || o.ID != c.ID) {
		return fmt.Errorf("%w: %w: %s belongs to host %q of cluster %q, and this is %q of %q; "+
			"correct ID, Cluster or Dir",
			kv.ErrStorage, kv.ErrForeign, c.Dir, o.ID, o.Cluster, c.ID, c.Cluster)
	}
	return err
}

// foreignDatabase returns a file of another program's Badger or bbolt database in dir, or "".
// Other files, such as certificates, do no harm. A directory that a host or a standalone node has
// used may hold anything: earlier releases did not mind.
func foreignDatabase(dir string) string {
	if holds(dir, ownerFile) || holds(dir, adoptingDir) || badger.Exists(dir) ||
		holds(filepath.Join(dir, voterDir), voterMark) ||
		badger.Exists(filepath.Join(dir, nodeDir)) {
		return ""
	}
	for _, folder := range []string{"", nodeDir} {
		files, _ := os.ReadDir(filepath.Join(dir, folder)) // the voter reports a faulty disk
		for _, f := range files {
			name := filepath.Join(folder, f.Name())
			if f.Name() == "MANIFEST" || f.Type().IsRegular() && isBolt(filepath.Join(dir, name)) {
				return name
			}
		}
	}
	return ""
}

// isBolt reports whether a file has the magic number of bbolt after the head of its first page.
func isBolt(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	var magic [4]byte
	_, err = f.ReadAt(magic[:], 16)
	return err == nil && binary.NativeEndian.Uint32(magic[:]) == 0xED0CDAED
}

// holds reports whether a directory has an entry of that name.
func holds(dir, name string) bool {
	_, err := os.Lstat(filepath.Join(dir, name))
	return err == nil
}

// claimDir notes the owner of the directory. The node must be open: it has then locked the
// directory, and has checked the owner of one that was made without this package.
func (c *settings) claimDir(peers lists) error { return c.claimDirAs(ownerFormat, peers) }

// noteLevel keeps releases out of the directory that do not know the cluster's level. A failed
// write is tried again with the next call.
func (h *Host) noteLevel(level uint32) (done bool) {
	return h.cfg.claimDirAs(formatAt(level), *h.change.lists.Load()) == nil
}

// formatAt returns the format of ownerFile in a cluster at that level.
func formatAt(level uint32) int {
	return min(max(leveledFormat+int(level)-firstNotedLevel, ownerFormat), lastFormat)
}

// claimDirAs is claimDir with that format, or the higher one that the file has.
func (c *settings) claimDirAs(format int, peers lists) error {
	if c.Dir == "" {
		return nil
	}
	me := c.owner()
	old, err := readOwner(c.Dir)
	me.Format, me.lists = max(format, old.Format), peers
	me = me.summed()
	if old == me || err != nil && !errors.Is(err, kv.ErrDamaged) {
		return err // without a write, a host can start on a full disk
	}
	text, err := json.Marshal(me)
	if err == nil {
		err = disk.Replace(disk.OS{}, filepath.Join(c.Dir, ownerFile), append(text, '\n'))
	}
	old.lists = peers
	if old.summed() == me {
		return nil // the owner is right, and the next start tries again
	}
	return diskError(err)
}

func diskError(err error) error {
	if err != nil {
		return fmt.Errorf("%w: %w: %w", kv.ErrStorage, kv.ErrDisk, err)
	}
	return nil
}
