package consensus

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Raft has a checksum for the content of a snapshot, but none for its position and its list of
// voters. It also passes over a snapshot that it cannot read, without an error. So each snapshot
// gets a further file with a checksum, and the log's file names the newest snapshot.

const (
	snapshotsDir = "snapshots" // Raft's name
	unfinished   = ".tmp"      // Raft's suffix for a snapshot that is being written
	metaSumFile  = "meta.sum"  // snapshots of earlier releases have none
)

// snapshotKey holds the position of the snapshot that was written last.
var snapshotKey = []byte("hessonite/snapshot")

// snapshots is a raft.SnapshotStore that lists only sound snapshots.
type snapshots struct {
	*raft.FileSnapshotStore
	dir   string
	store *store
	renew func() // replaces a newest snapshot that is damaged, if that is possible
}

// snapshotFiles describes the directory of one snapshot.
type snapshotFiles struct {
	name   string
	end    position           // according to the name
	meta   *raft.SnapshotMeta // nil if it is damaged
	damage error
}

func openSnapshots(dir string, s *store) (*snapshots, error) {
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, keptSnaps, hclog.NewNullLogger())
	if err != nil {
		return nil, fmt.Errorf("open the snapshots in %s: %w", dir, err)
	}
	return &snapshots{files, filepath.Join(dir, snapshotsDir), s, func() {}}, nil
}

func metaSum(m *raft.SnapshotMeta) []byte {
	text := fmt.Appendf(nil, "%d %d %d", m.Term, m.Index, m.ConfigurationIndex)
	for _, s := range m.Configuration.Servers {
		text = fmt.Appendf(text, " %d %x %x", int(s.Suffrage), string(s.ID), string(s.Address))
	}
	return fmt.Appendf(nil, "%08x\n", crc32.Checksum(text, sumTable))
}

// Create implements raft.SnapshotStore.
func (s *snapshots) Create(version raft.SnapshotVersion, index, term uint64,
	voters raft.Configuration, votersAt uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(version, index, term, voters, votersAt, t)
	if err != nil {
		return nil, err
	}
	f, err := os.Create(filepath.Join(s.dir, sink.ID()+unfinished, metaSumFile))
	if err == nil {
		_, err = f.Write(metaSum(&raft.SnapshotMeta{Term: term, Index: index,
			Configuration: voters, ConfigurationIndex: votersAt}))
		err = errors.Join(err, f.Sync(), f.Close())
	}
	if err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return &notedSink{SnapshotSink: sink, store: s.store, end: position{term, index}}, nil
}

// notedSink notes a finished snapshot in the log's file, before Raft shortens the log.
type notedSink struct {
	raft.SnapshotSink
	store *store
	end   position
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
	return s.store.Set(snapshotKey, s.end.appendTo(nil))
}

// List implements raft.SnapshotStore. A leader calls it before it sends a snapshot, so damage that
// happens while it runs reaches no other voter.
func (s *snapshots) List() (sound []*raft.SnapshotMeta, err error) {
	all, err := s.verifyAll()
	if err == nil && (len(all) == 0 || all[0].damage != nil) {
		s.renew()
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
func (s *snapshots) verifyAll() (all []snapshotFiles, err error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		f := snapshotFiles{name: e.Name()}
		_, err := fmt.Sscanf(f.name, "%d-%d-", &f.end.term, &f.end.index)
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
		return cmp.Or(b.end.compare(a.end), cmp.Compare(b.name, a.name))
	})
	return all, nil
}

func (s *snapshots) verify(name string, end position) (*raft.SnapshotMeta, error) {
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
	if err == nil && !bytes.Equal(sum, metaSum(m)) || m.Version != 1 || m.ID != name ||
		end != (position{m.Term, m.Index}) || m.Size != state.Size() {
		return nil, errors.New("its description is not as it was written")
	}
	return m, nil
}

// check returns ErrDamaged unless the sound snapshots and the log together hold all that the voter
// has stored. It returns where that ends, and the damaged snapshots, which are not needed then.
func (s *snapshots) check() (last uint64, needless []string, err error) {
	all, err := s.verifyAll()
	if err != nil {
		return 0, nil, err
	}
	var base position // of the snapshot that Raft will load
	for _, f := range slices.Backward(all) {
		if f.damage == nil {
			base = f.end
		} else {
			needless = append(needless, filepath.Join(s.dir, f.name))
		}
	}
	last, _ = s.store.LastIndex()
	noted := reader{b: s.store.value(snapshotKey)}
	switch newest := noted.position(); {
	case len(all) > 0 && s.store.progress().term == 0:
		return 0, nil, errLostLog(filepath.Dir(s.dir))
	case len(all) > 0 && all[0].damage != nil && !s.store.leadsTo(base.index, all[0].end):
		return 0, nil, fmt.Errorf("%w: snapshot %s in %s cannot be read, and the log does not "+
			"replace it: %w", ErrDamaged, all[0].name, s.dir, all[0].damage)
	case newest.index > base.index && !s.store.leadsTo(base.index, newest),
		last > base.index && !s.store.holds(base.index+1, last),
		last == 0 && base.index == 0 && len(s.store.value(generationKey)) > 0:
		return 0, nil, fmt.Errorf("%w: a snapshot is gone from %s, and the log does not replace it",
			ErrDamaged, s.dir)
	}
	return max(last, base.index), needless, nil
}

// holds reports whether the log has all entries from first to last.
func (s *store) holds(first, last uint64) bool {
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
func (s *store) leadsTo(after uint64, end position) bool {
	var l raft.Log
	return s.GetLog(end.index, &l) == nil && l.Term == end.term && s.holds(after+1, end.index)
}
