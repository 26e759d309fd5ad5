package consensus

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
)

// Stored is what the directory of a voter holds. As for Recover, all of its log counts as decided.
type Stored struct {
	ID         string // of the voter; "" if the directory does not tell
	Generation cluster.ID
	Term, Last uint64 // of the last entry
	Voters     []Peer
	View       cluster.View
}

// Inspect reads and checks the directory of a voter that is closed. It changes none of its state.
// The error matches ErrLocked, ErrNoState, ErrDamaged or ErrLaterRelease, or is that of the disk.
func Inspect(dir string) (_ Stored, err error) {
	if err := raftstore.CheckLogExists(dir); err != nil {
		return Stored{}, err
	}
	path := filepath.Join(dir, raftstore.LogFile)
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0 {
		return Stored{}, errNoState(dir, "holds no log")
	}
	c := &Coordinator{}
	c.fsm = &fsm{views: &c.views, keep: func(cluster.ID) error { return nil }}
	if c.store, err = raftstore.Open(path); err != nil {
		return Stored{}, err
	}
	defer func() { err = errors.Join(err, c.closeStore()) }()
	end, servers, err := raftnode.Replay(dir, c.store, c.fsm)
	if err = cmp.Or(c.fsm.halted(), err); err != nil {
		return Stored{}, fmt.Errorf("read %s: %w", dir, err)
	}
	if end.Index == 0 {
		return Stored{}, errNoState(dir, "was never part of a cluster")
	}
	s := Stored{Generation: c.fsm.current(), Term: end.Term, Last: end.Index, View: c.fsm.latest()}
	for _, v := range servers {
		id, disk := v.ID.Split()
		s.Voters = append(s.Voters, Peer{id, v.Address.Peer().Addr})
		disk = cmp.Or(disk, c.storedID([]byte(companionKey+id)))
		if !disk.IsZero() && disk == c.disk() {
			s.ID = id
		}
	}
	return s, nil
}
