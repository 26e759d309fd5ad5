package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/kvctl/scratch"
	"github.com/hessonite/kv/internal/presence"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/crypt"
)

// Node is what the directory of a node has turned out to hold.
type Node struct {
	Slots     cluster.SlotSet // that were read
	Behind    bool            // the view does not list it as in sync
	Undecided bool            // it holds parts of transactions across groups
}

// ViewOf returns the last view of a stopped voter, or the zero view if its directory does not tell.
// It reads a copy, because Inspect opens the log for writing.
func ViewOf(ctx context.Context, voter string) cluster.View {
	copied, err := scratch.Copy(ctx, voter)
	if err != nil {
		return cluster.View{}
	}
	defer os.RemoveAll(copied)
	stored, _ := consensus.Inspect(copied)
	return stored.View
}

// ReadNode adds the data of a stopped node to the selection. If view has groups, only the slots of
// the node's group count. Opening a store changes its files, so ReadNode opens a temporary copy.
// hostDir is the directory that the service opens: dir itself, or the one above.
func (s *Selection) ReadNode(
	ctx context.Context, hostDir, dir string, view cluster.View, secrets [][]byte,
) (found Node, err error) {
	keys, err := crypt.NewKeys(secrets...)
	if err != nil {
		return found, err
	}
	// The copy gets only the key that it has. Open would encrypt it anew with another one.
	key, err := keys.Find(dir, datadir.KeyID(dir))
	keys = nil
	if err != nil {
		return found, err
	}
	if key != nil {
		keys = crypt.Keys{key}
	}
	copied, err := copyNode(ctx, hostDir, dir)
	if err != nil {
		return found, err
	}
	defer os.RemoveAll(copied)
	e, err := badger.Open(ctx, badger.Options{Dir: copied, Keys: keys, MinFree: -1})
	if err != nil {
		return found, fmt.Errorf("the copy of %s: %w", dir, err)
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	found = Node{Slots: cluster.AllSlots(), Undecided: len(e.TxnKeys()) > 0}
	if len(view.Groups) > 0 {
		found.Slots = cluster.SlotSet{}
	}
	for _, g := range view.Groups {
		if m, ok := g.Member(e.NodeID()); ok {
			found.Slots = g.Slots
			found.Behind = !m.InSync
		}
	}
	history := e.Base().History
	for shard := range found.Slots.Shards() {
		signs, err := e.Signs(shard)
		if err != nil {
			return found, err
		}
		if len(view.Groups) == 0 && signs != (storage.Signs{}) { // it has left by a split
			found.Slots = found.Slots.Minus(shard.Slots())
		} else if s.needs(shard) {
			slots := shard.Slots().Intersect(found.Slots)
			s.replace(slots, &history)
			if err := s.readShard(ctx, e, shard, slots); err != nil {
				return found, fmt.Errorf("%s: %w", dir, err)
			}
		}
	}
	return found, nil
}

func (s *Selection) readShard(
	ctx context.Context, e storage.Engine, shard cluster.Shard, slots cluster.SlotSet,
) error {
	c, err := e.Capture(shard, storage.CaptureRequest{})
	if err != nil {
		return err
	}
	defer c.Close()
	for {
		block, err := c.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if err := errors.Join(s.add(block.Data, slots), ctx.Err()); err != nil {
			return err
		}
	}
}

// copyNode copies the directory of a node. It holds the directory's lock meanwhile, so that no
// process starts to use it. It is a guest of hostDir, so that a service waits instead of failing.
func copyNode(ctx context.Context, hostDir, dir string) (string, error) {
	leave, err := presence.EnterAsGuest(hostDir)
	if err != nil {
		return "", inUseError(hostDir)
	}
	defer leave()
	if _, err := os.Stat(filepath.Join(dir, datadir.LockFile)); !errors.Is(err, fs.ErrNotExist) {
		lock, err := datadir.Lock(dir)
		if errors.Is(err, storage.ErrLocked) {
			return "", inUseError(dir)
		}
		if err == nil { // it fails on a disk that is read-only
			defer datadir.Unlock(lock)
		}
	}
	return scratch.Copy(ctx, dir, datadir.AsidePrefix, datadir.FormerHostPrefix, "lost+found")
}

// inUseError is for a directory that is locked, although no host listens at its socket.
func inUseError(dir string) error {
	return fmt.Errorf("%s is in use by a process that has no socket there; if that is a "+
		"maintenance command, or a service that starts or stops, try again; otherwise ask the "+
		"running process, with -addr", dir)
}
