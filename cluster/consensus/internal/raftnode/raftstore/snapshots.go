package raftstore

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/internal/codec"
)

// Raft has a checksum for the content of a snapshot, but none for its position and its list of
// voters. It also passes over a snapshot that it cannot read, without an error. So each snapshot
// gets a further file with a checksum, and the log's file names the newest snapshot.

const (
	snapshotsDir = "snapshots" // Raft's name
	unfinished   = ".tmp"      // Raft's suffix for a snapshot that is being written
	metaSumFile  = "meta.sum"  // snapshots of earlier releases have none
)

// keptSnapshots is how many snapshots stay on the disk.
const keptSnapshots = 2

// GenerationKey holds the generation of the cluster, once the voter has applied its entry.
var GenerationKey = []byte("hessonite/generation")

// SnapshotKey holds the position of the snapshot that was written last.
var SnapshotKey = []byte("hessonite/snapshot")

// Snapshots is a raft.SnapshotStore that lists only sound snapshots.
type Snapshots struct {
	*raft.FileSnapshotStore
	dir   string
	store *Store
	Renew func() // replaces a newest snapshot that is damaged, if that is possible
}

// snapshotFiles describes the directory of one snapshot.
type snapshotFiles struct {
	name   string
	end    Position           // according to the name
	meta   *raft.SnapshotMeta // nil if it is damaged
	damage error
}

// OpenSnapshots opens the snapshots in the directory of a voter. Call Check next.
func OpenSnapshots(dir string, s *Store) (*Snapshots, error) {
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, keptSnapshots, hclog.NewNullLogger())
	if err != nil {
		return nil, fmt.Errorf("open the snapshots in %s: %w", dir, err)
	}
	return &Snapshots{files, filepath.Join(dir, snapshotsDir), s, func() {}}, nil
}

// MetaSum returns the checksum of the position and the voters of a snapshot, as it is stored.
func MetaSum(m *raft.SnapshotMeta) []byte {
	text := fmt.Appendf(nil, "%d %d %d", m.Term, m.Index, m.ConfigurationIndex)
	for _, s := range m.Configuration.Servers {
		text = fmt.Appendf(text, " %d %x %x", int(s.Suffrage), string(s.ID), string(s.Address))
	}
	return fmt.Appendf(nil, "%08x\n", crc32.Checksum(text, sumTable))
}

// Create implements raft.SnapshotStore.
func (s *Snapshots) Create(version raft.SnapshotVersion, index, term uint64,
	voters raft.Configuration, votersAt uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(version, index, term, voters, votersAt, t)
	if err != nil {
		return nil, err
	}
	f, err := os.Create(filepath.Join(s.dir, sink.ID()+unfinished, metaSumFile))
	if err == nil {
		_, err = f.Write(MetaSum(&raft.SnapshotMeta{Term: term, Index: index,
			Configuration: voters, ConfigurationIndex: votersAt}))
		err = errors.Join(err, f.Sync(), f.Close())
	}
	if err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return &notedSink{SnapshotSink: sink, store: s.store, end: Position{term, index}}, nil
}

// notedSink notes a finished snapshot in the log's file, before Raft shortens the log.
type notedSink struct {
	raft.SnapshotSink
	store *Store
	end   Position
	ended bool // Raft closes a sink twice
}

func (s *notedSink) Cancel() error {
	s.ended = true
	return s.SnapshotSink.Cancel()
}

func (s *notedSink) Close() error {
	if s.ended {
		return nil
	}
	s.ended = true
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	return s.store.Set(SnapshotKey, s.end.AppendTo(nil))
}

// List implements raft.SnapshotStore. A leader calls it before it sends a snapshot, so damage that
// happens while it runs reaches no other voter.
func (s *Snapshots) List() (sound []*raft.SnapshotMeta, err error) {
	all, err := s.verifyAll()
	if err == nil && (len(all) == 0 || all[0].damage != nil) {
		s.Renew()
		all, err = s.verifyAll()
	}
	for _, f := range all {
		if f.damage == nil {
			sound = append(sound, f.meta)
		}
	}
	return sound, err
}

// verifyAll reads all snapshots, and returns the newest first. The error is that of the disk.
func (s *Snapshots) verifyAll() (all []snapshotFiles, err error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		f := snapshotFiles{name: e.Name()}
		_, err := fmt.Sscanf(f.name, "%d-%d-", &f.end.Term, &f.end.Index)
		if err != nil || !e.IsDir() || filepath.Ext(f.name) == unfinished {
			continue
		}
		f.meta, f.damage = s.verify(f.name, f.end)
		if errors.As(f.damage, new(syscall.Errno)) && !errors.Is(f.damage, os.ErrNotExist) {
			return nil, fmt.Errorf("read snapshot %s: %w", f.name, f.damage) // it may be sound
		}
		all = append(all, f)
	}
	slices.SortFunc(all, func(a, b snapshotFiles) int {
		return cmp.Or(b.end.Compare(a.end), cmp.Compare(b.name, a.name))
	})
	return all, nil
}

func (s *Snapshots) verify(name string, end Position) (*raft.SnapshotMeta, error) {
	m, content, err := s.Open(name) // verifies the content
	if err != nil {
		return nil, err
	}
	state, err := os.Stat(filepath.Join(s.dir, name, "state.bin"))
	if err := errors.Join(err, content.Close()); err != nil {
		return nil, err
	}
	sum, err := os.ReadFile(filepath.Join(s.dir, name, metaSumFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	if err == nil && !bytes.Equal(sum, MetaSum(m)) || m.Version != 1 || m.ID != name ||
		end != (Position{m.Term, m.Index}) || m.Size != state.Size() {
		return nil, errors.New("its description is not as it was written")
	}
	return m, nil
}

// Check returns ErrDamaged unless the sound snapshots and the log together hold all that the voter
// has stored. It returns where that ends, and the damaged snapshots, which are not needed then.
func (s *Snapshots) Check() (last uint64, needless []string, err error) {
	all, err := s.verifyAll()
	if err != nil {
		return 0, nil, err
	}
	var base Position // of the snapshot that Raft will load
	for _, f := range slices.Backward(all) {
		if f.damage == nil {
			base = f.end
		} else {
			needless = append(needless, filepath.Join(s.dir, f.name))
		}
	}
	last, _ = s.store.LastIndex()
	switch newest := ReadPosition(&codec.Decoder{B: s.store.Value(SnapshotKey)}); {
	case len(all) > 0 && s.store.Progress().Term == 0:
		return 0, nil, lostLogError(filepath.Dir(s.dir))
	case len(all) > 0 && all[0].damage != nil && !s.store.leadsTo(base.Index, all[0].end):
		return 0, nil, fmt.Errorf("%w: snapshot %s in %s cannot be read, and the log does not "+
			"replace it: %w", ErrDamaged, all[0].name, s.dir, all[0].damage)
	case newest.Index > base.Index && !s.store.leadsTo(base.Index, newest),
		last > base.Index && !s.store.holds(base.Index+1, last),
		last == 0 && base.Index == 0 && len(s.store.Value(GenerationKey)) > 0:
		return 0, nil, fmt.Errorf("%w: a snapshot is gone from %s, and the log does not replace it",
			ErrDamaged, s.dir)
	}
	return max(last, base.Index), needless, nil
}

// holds reports whether the log has all entries from first to last.
func (s *Store) holds(first, last uint64) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for i := first; i <= last; i++ {
		if s.log[i] == nil {
			return false
		}
	}
	return true
}

// leadsTo reports whether the log has the entry at end, and all between index after and that one.
func (s *Store) leadsTo(after uint64, end Position) bool {
	var l raft.Log
	return s.GetLog(end.Index, &l) == nil && l.Term == end.Term && s.holds(after+1, end.Index)
}

// HasStaleTail reports whether the entries after a snapshot are of an earlier term. A leader has
// sent that snapshot, and has not replaced them yet. They cannot have been decided.
func (s *Store) HasStaleTail(snapshot *raft.SnapshotMeta) bool {
	var l raft.Log
	return s.GetLog(snapshot.Index+1, &l) == nil && l.Term < snapshot.Term
}

// DropStaleTail drops such entries. A snapshot that ended with them would not count as the newest.
func (s *Store) DropStaleTail(snaps raft.SnapshotStore) error {
	list, err := snaps.List()
	if err != nil || len(list) == 0 || !s.HasStaleTail(list[0]) {
		return err
	}
	return s.DeleteRange(list[0].Index+1, math.MaxUint64)
}
