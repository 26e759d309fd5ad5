package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
)

// Kinds of entries in the log, stored in their first byte. A kind is never reused for anything
// else.
const (
	entryCommand = 1 // followed by the leader's term and the output of cluster.EncodeCommand
	entryGenesis = 2 // followed by the previous generation (zero: none) and the new one
	entryLease   = 3 // followed by the leader's term and the limit on leases, in ns
)

// maxSnapshot limits the size of a snapshot.
const maxSnapshot = 256 << 20

// fsm is the state that the log produces: the view, and the cluster's generation. Its view can
// differ from the published one. While the log is replayed, the published view may be ahead,
// because it came with an answer of the leader. Each entry must be applied to the same view as on
// every other voter.
type fsm struct {
	views      *cluster.Publisher
	view       atomic.Pointer[cluster.View] // nil: the zero view
	generation atomic.Pointer[cluster.ID]
	limit      atomic.Int64           // see leaseLimit
	keep       func(cluster.ID) error // stores the generation durably
	fault      func(error)
	decided    func(raftnode.Entry) // called for each command that took effect; may be nil

	stopped atomic.Pointer[error] // why no entry is applied any more; nil while all is well
	stop    func(error)           // called once when stopped is set; nil: nobody is told
	// later is for tests: a kind of entry from a later release, which is read like a command.
	later byte
}

// outcome is the result of applying an entry.
type outcome struct {
	view cluster.View
	err  error
}

// Apply implements raftnode.StateMachine.
func (f *fsm) Apply(l raftnode.Entry) any {
	if err := f.halted(); err != nil {
		return outcome{err: err}
	}
	var out outcome
	switch {
	case len(l.Data) == 0:
		out = unread("an empty entry")
	case l.Data[0] == entryCommand, f.later != 0 && l.Data[0] == f.later:
		out = f.command(l.Data[1:], l.Term)
		if out.err == nil && f.decided != nil {
			f.decided(l)
		}
	case l.Data[0] == entryGenesis:
		out = f.genesis(l.Data[1:])
	case l.Data[0] == entryLease:
		out = f.limitLeases(l.Data[1:], l.Term)
	default:
		out = unread("an entry of kind %d", l.Data[0])
	}
	if errors.Is(out.err, ErrLaterRelease) {
		f.halt(fmt.Errorf("entry %d of the log: %w", l.Index, out.err))
	}
	return out
}

// unread returns the outcome of an entry that this program cannot read. A command that the view
// refuses is refused by every voter alike. An entry that does not even decode would be skipped by
// this voter only.
func unread(format string, args ...any) outcome {
	return outcome{err: fmt.Errorf("%w: %w", ErrLaterRelease, fmt.Errorf(format, args...))}
}

// halt stops applying entries for good.
func (f *fsm) halt(err error) {
	if f.stopped.CompareAndSwap(nil, &err) && f.stop != nil {
		f.stop(err)
	}
}

// halted returns why no entry is applied any more, or nil.
func (f *fsm) halted() error {
	if err := f.stopped.Load(); err != nil {
		return *err
	}
	return nil
}

func commandEntry(term uint64, cmd []byte) []byte {
	return append(binary.LittleEndian.AppendUint64([]byte{entryCommand}, term), cmd...)
}

// command applies a command if it got into the log in the same term in which the leader permitted
// it. A leader that was deposed and elected again does not know the leases that were granted in
// between, so what it permitted before may not be permitted any more.
func (f *fsm) command(b []byte, term uint64) outcome {
	if len(b) < 8 {
		return unread("a command of %d bytes", len(b))
	}
	if by := binary.LittleEndian.Uint64(b); by != term {
		return outcome{err: fmt.Errorf("%w: the leader of term %d permitted it, and it is term %d",
			cluster.ErrStaleCommand, by, term)}
	}
	c, err := cluster.DecodeCommand(b[8:])
	if err != nil {
		return unread("%w", err)
	}
	v, err := f.latest().Apply(c)
	if err != nil {
		return outcome{err: err}
	}
	f.set(v)
	return outcome{view: v}
}

// latest returns the view that the log has produced so far.
func (f *fsm) latest() cluster.View {
	if v := f.view.Load(); v != nil {
		return *v
	}
	return cluster.View{}
}

func (f *fsm) set(v cluster.View) {
	f.view.Store(&v)
	show(f.views, v)
}

func genesisEntry(old, next cluster.ID) []byte {
	return append(append([]byte{entryGenesis}, old[:]...), next[:]...)
}

func (f *fsm) genesis(b []byte) outcome {
	var old, next cluster.ID
	if len(b) != len(old)+len(next) {
		return unread("a generation of %d bytes", len(b))
	}
	copy(old[:], b)
	copy(next[:], b[len(old):])
	if f.current() != old {
		return outcome{err: fmt.Errorf("%w: generation %s has begun", cluster.ErrStaleCommand,
			f.current())}
	}
	f.begin(next)
	return outcome{view: f.latest()}
}

// begin makes g the current generation.
func (f *fsm) begin(g cluster.ID) {
	f.generation.Store(&g)
	if err := f.keep(g); err != nil {
		f.fault(fmt.Errorf("keep the generation: %w", err))
	}
}

// current returns the generation, or zero before the first leader.
func (f *fsm) current() cluster.ID {
	if g := f.generation.Load(); g != nil {
		return *g
	}
	return cluster.ID{}
}

// The first byte of a snapshot is the version of its encoding.
const (
	snapshotFormat = 1 // followed by the generation and the view
	// limitedFormat is followed by the limit on leases, and a snapshot of snapshotFormat. It is
	// written only while there is such a limit.
	limitedFormat = 2
)

// Snapshot implements raftnode.StateMachine. It fails once the fsm has halted: such a snapshot
// would replace the entry that this program cannot read, and hide it from the program that can.
func (f *fsm) Snapshot() ([]byte, error) {
	if err := f.halted(); err != nil {
		return nil, err
	}
	return f.snapshot(f.current(), f.latest()), nil
}

func (f *fsm) snapshot(g cluster.ID, v cluster.View) []byte {
	var b []byte
	if limit := f.leaseLimit(); limit > 0 {
		b = binary.LittleEndian.AppendUint64([]byte{limitedFormat}, uint64(limit))
	}
	return append(b, encodeSnapshot(g, v)...)
}

// cutLimit returns the limit on leases in a snapshot, and the rest.
func cutLimit(b []byte) (time.Duration, []byte) {
	if len(b) < 9 || b[0] != limitedFormat {
		return 0, b
	}
	return readLimit(b[1:]), b[9:]
}

func encodeSnapshot(g cluster.ID, v cluster.View) []byte {
	return append(append([]byte{snapshotFormat}, g[:]...), cluster.EncodeView(v)...)
}

func decodeSnapshot(b []byte) (g cluster.ID, v cluster.View, err error) {
	if len(b) > 0 && b[0] > limitedFormat {
		return g, v, fmt.Errorf("%w: a snapshot of format %d", ErrLaterRelease, b[0])
	}
	if len(b) < 1+len(g) || b[0] != snapshotFormat {
		return g, v, fmt.Errorf("%w: a snapshot of %d bytes", ErrDamaged, len(b))
	}
	copy(g[:], b[1:])
	v, err = cluster.DecodeView(b[1+len(g):])
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return g, v, err
}

// Restore implements raftnode.StateMachine. The published view never goes back.
func (f *fsm) Restore(r io.Reader) error {
	b, err := io.ReadAll(io.LimitReader(r, maxSnapshot+1))
	if err != nil {
		return fmt.Errorf("read a snapshot: %w", err)
	}
	if len(b) > maxSnapshot {
		return fmt.Errorf("%w: a snapshot above %d bytes", ErrDamaged, maxSnapshot)
	}
	limit, b := cutLimit(b)
	g, v, err := decodeSnapshot(b)
	if errors.Is(err, ErrLaterRelease) {
		f.halt(err)
	}
	if err != nil {
		return err
	}
	if !g.IsZero() && g != f.current() {
		f.begin(g)
	}
	f.limit.Store(int64(limit))
	f.set(v)
	return nil
}
