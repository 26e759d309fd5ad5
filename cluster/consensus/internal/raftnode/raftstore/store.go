package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/disk/boltcheck"
	"github.com/hessonite/kv/internal/node/health"
)

// Store keeps Raft's log and its few durable values in one bbolt file, with a complete copy in
// memory. Each call that changes something is one transaction and one flush. Reads use the copy in
// memory, because bbolt maps its file, and a page that cannot be read would end the process. The
// log stays short, because snapshots replace it.
//
// The usual choice, raft-boltdb, does not work here: v2.3.1 does not build with this version of
// Raft, and v2.3.0 depends on retired modules. What Raft needs takes little code on top of bbolt.
type Store struct {
	// OnFailure is called with the first write that fails, before the failed call returns.
	OnFailure   func(error)
	BeforeWrite func() error // for tests

	db     *bbolt.DB
	file   *os.File                // the file of db
	broken atomic.Pointer[failure] // the first write that failed; nothing is written after it
	began  clock.Moment            // when the write that is under way began; zero: there is none
	// writes are the times of the last ones, guarded by writing. writeTime is their median.
	writes    health.Recent
	writeTime atomic.Int64

	// writing holds a token during a write, including its I/O. It ensures that nothing is written
	// after a write has failed, and that memory changes in the same order as the disk. It is taken
	// before mu.
	writing chan struct{}

	mu     sync.RWMutex // never held across I/O
	log    map[uint64]*raft.Log
	first  uint64 // 0: the log is empty
	last   uint64
	values map[string][]byte
	notes  map[string][]byte // those of the values that are not written yet
	idle   bool              // nothing was written since the last call of WriteNotes
}

// The buckets of the file.
var (
	BucketLog    = []byte("log")    // index, big endian → entry
	BucketStable = []byte("stable") // values of Raft and of package consensus
)

// lockTimeout is how long to wait for another process to release the file.
const lockTimeout = time.Second

// Open opens or creates a file. It returns ErrDamaged if the file is not as it was written.
func Open(path string) (*Store, error) {
	s := &Store{OnFailure: func(error) {}, BeforeWrite: func() error { return nil },
		writing: make(chan struct{}, 1), log: map[uint64]*raft.Log{}, values: map[string][]byte{}}
	err := CatchPanic(func() (err error) {
		s.db, err = bbolt.Open(path, 0o600, &bbolt.Options{Timeout: lockTimeout,
			FreelistType: bbolt.FreelistMapType, OpenFile: s.openFile})
		return err
	})
	if errors.Is(err, bolterrors.ErrTimeout) {
		return nil, fmt.Errorf("%w: %s; stop the other process, or name another directory",
			ErrLocked, path)
	}
	if err != nil && boltcheck.IsBlank(path) { // bbolt initialises a file of length zero
		err = errors.Join(s.closeFile(), os.Truncate(path, 0))
		if err == nil {
			return Open(path)
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open the log %s: %w", path, AsDamage(err)),
			s.closeFile())
	}
	for _, step := range []func(*os.File) error{boltcheck.Metas, boltcheck.Pages,
		boltcheck.RewriteMetas, s.load} {
		if err := step(s.file); err != nil {
			return nil, errors.Join(fmt.Errorf("read the log %s: %w", path, AsDamage(err)),
				s.Close())
		}
	}
	return s, nil
}

// AsDamage turns an error into ErrDamaged if bbolt refused a file because of its content. Errors of
// the operating system are left alone: they contain an error number or a path.
func AsDamage(err error) error {
	if errors.Is(err, ErrDamaged) || errors.Is(err, ErrDisk) ||
		errors.As(err, new(syscall.Errno)) || errors.As(err, new(*os.PathError)) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrDamaged, err)
}

func (s *Store) openFile(name string, flag int, perm os.FileMode) (f *os.File, err error) {
	s.file, err = os.OpenFile(name, flag, perm)
	return s.file, err
}

// Close closes the store. It is idempotent.
func (s *Store) Close() error {
	if f := s.broken.Load(); s.db == nil || f != nil && f.panicked {
		return s.closeFile() // bbolt may hold its own lock for ever
	}
	return s.db.Close()
}

// closeFile closes the file without bbolt, and releases the lock that other processes respect.
func (s *Store) closeFile() error {
	if s.file == nil {
		return nil
	}
	unlock(s.file)
	if err := s.file.Close(); !errors.Is(err, os.ErrClosed) {
		return err
	}
	return nil
}

var (
	_ raft.LogStore    = (*Store)(nil)
	_ raft.StableStore = (*Store)(nil)
)

func indexKey(i uint64) []byte { return binary.BigEndian.AppendUint64(nil, i) }

// FirstIndex implements raft.LogStore. It returns 0 for an empty log.
func (s *Store) FirstIndex() (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.first, nil
}

// LastIndex implements raft.LogStore. It returns 0 for an empty log.
func (s *Store) LastIndex() (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.last, nil
}

// GetLog implements raft.LogStore.
func (s *Store) GetLog(index uint64, l *raft.Log) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	kept := s.log[index]
	if kept == nil {
		return raft.ErrLogNotFound
	}
	*l = *kept // Raft changes no byte of an entry
	return nil
}

// StoreLog implements raft.LogStore.
func (s *Store) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
//
// After a snapshot from the leader, Raft keeps this voter's old entries and leaves a gap behind
// them. The last of them may never have been decided, and as a leader this voter would send them to
// others. So they go before the log continues. The snapshot covers them.
func (s *Store) StoreLogs(logs []*raft.Log) error {
	if last, _ := s.LastIndex(); len(logs) > 0 && logs[0].Index > last+1 {
		if err := s.DeleteRange(0, last); err != nil {
			return err
		}
	}
	return s.update(func(w writer) error {
		for _, l := range logs {
			if err := w.put(BucketLog, indexKey(l.Index), EncodeEntry(l)); err != nil {
				return err
			}
		}
		return nil
	}, func() {
		for _, l := range logs {
			kept := *l
			s.keep(&kept)
		}
	})
}

// keep adds an entry to the copy in memory. The caller holds mu, or is the only one that knows the
// store.
func (s *Store) keep(l *raft.Log) {
	s.log[l.Index] = l
	s.last = max(s.last, l.Index)
	if s.first == 0 || l.Index < s.first {
		s.first = l.Index
	}
}

// DeleteRange implements raft.LogStore.
func (s *Store) DeleteRange(first, last uint64) error {
	s.mu.RLock()
	first, last = max(first, s.first), min(last, s.last)
	s.mu.RUnlock()
	if first > last || last == 0 {
		return nil
	}
	return s.update(func(w writer) error {
		for i := first; i <= last; i++ {
			if err := w.delete(BucketLog, indexKey(i)); err != nil {
				return err
			}
		}
		return nil
	}, func() {
		for i := first; i <= last; i++ {
			delete(s.log, i)
		}
		left := s.log
		s.log = make(map[uint64]*raft.Log, len(left)) // a map never shrinks
		s.first = 0
		s.last = 0
		for l := range maps.Values(left) {
			s.keep(l)
		}
	})
}

// Reset empties the log and sets a value, in one transaction. Raft must not run meanwhile.
func (s *Store) Reset(key, val []byte) error {
	first, _ := s.FirstIndex()
	last, _ := s.LastIndex()
	return s.update(func(w writer) error {
		for i := max(first, 1); i <= last; i++ {
			if err := w.delete(BucketLog, indexKey(i)); err != nil {
				return err
			}
		}
		return w.put(BucketStable, key, val)
	}, func() {
		s.log = map[uint64]*raft.Log{}
		s.first = 0
		s.last = 0
		s.values[string(key)] = append([]byte{}, val...)
	})
}

// These keys are Raft's.
const (
	CurrentTermKey = "CurrentTerm" // Raft panics if this value cannot be written
	VoteTermKey    = "LastVoteTerm"
	voteForKey     = "LastVoteCand"
)

// Set implements raft.StableStore. For Raft's current term it reports success even if the write
// failed. Raft needs that to keep running until it is shut down. It does no harm, because others
// hear nothing from this voter after a failed write.
func (s *Store) Set(key, val []byte) error {
	if string(key) == VoteTermKey {
		return s.beginVote(val)
	}
	keep := func() { s.values[string(key)] = append([]byte{}, val...) }
	err := s.update(func(w writer) error { return w.put(BucketStable, key, val) }, keep)
	if err == nil || string(key) != CurrentTermKey {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	keep()
	return nil
}

// beginVote stores the term of a vote, and forgets the previous candidate in the same transaction.
// Raft stores the new candidate in a second write. After a crash between the two, the previous one
// would count as chosen in this term, and get the vote without a look at its log (hashicorp/raft,
// issue 661). With an empty candidate, the voter gives nobody its vote in this term.
func (s *Store) beginVote(term []byte) error {
	return s.update(func(w writer) error {
		return errors.Join(w.put(BucketStable, []byte(VoteTermKey), term),
			w.put(BucketStable, []byte(voteForKey), []byte{}))
	}, func() { s.values[VoteTermKey], s.values[voteForKey] = append([]byte{}, term...), []byte{} })
}

// Get implements raft.StableStore. It returns an empty slice for a key without a value.
func (s *Store) Get(key []byte) (val []byte, err error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return append([]byte{}, s.values[string(key)]...), nil
}

// SetUint64 implements raft.StableStore.
func (s *Store) SetUint64(key []byte, val uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, val))
}

// GetUint64 implements raft.StableStore. It returns 0 for a key without a value.
func (s *Store) GetUint64(key []byte) (uint64, error) {
	v, err := s.Get(key)
	if err != nil || len(v) == 0 {
		return 0, err
	}
	if len(v) != 8 {
		return 0, fmt.Errorf("%w: %q holds %d bytes instead of a number", ErrDamaged, key, len(v))
	}
	return binary.BigEndian.Uint64(v), nil
}
