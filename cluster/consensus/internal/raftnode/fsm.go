package raftnode

import (
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
)

// StateMachine is the state that the log produces. Raft calls one method at a time.
type StateMachine interface {
	// Apply applies a committed entry. On the leader, Node.Apply returns the result.
	Apply(Entry) any
	// Snapshot returns the encoded state.
	Snapshot() ([]byte, error)
	// Restore replaces the state by that of a snapshot.
	Restore(io.Reader) error
}

// Entry is a committed entry that was proposed by Node.Apply.
type Entry struct {
	Index, Term uint64
	Data        []byte

	stored *raft.Log
}

// Fingerprint identifies the entry as it is stored.
func (e Entry) Fingerprint() raftstore.Fingerprint { return raftstore.FingerprintOf(e.stored) }

// fsm is a StateMachine as a raft.FSM.
type fsm struct{ machine StateMachine }

func (f fsm) Apply(l *raft.Log) any { return f.machine.Apply(Entry{l.Index, l.Term, l.Data, l}) }

func (f fsm) Snapshot() (raft.FSMSnapshot, error) {
	data, err := f.machine.Snapshot()
	if err != nil {
		return nil, err
	}
	return snapshot{data}, nil
}

func (f fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	return f.machine.Restore(r)
}

type snapshot struct{ data []byte }

// Persist implements raft.FSMSnapshot.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s.data); err != nil {
		_ = sink.Cancel()
		return fmt.Errorf("write a snapshot: %w", err)
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (snapshot) Release() {}
