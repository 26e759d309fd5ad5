package kvhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/storage/crypt"
	"github.com/hessonite/kv/kvhost/internal/mux"
)

// Recover is the way out when a majority of the peers has lost its disks for good. It makes the
// host in dir the only voter, with the data of all its nodes. `kvctl recover` calls it.
//
// Call it for one host only, while that host is closed. Then start the host as always. Peers with
// empty directories get their votes and the data by themselves. Acknowledged writes that this host
// had not received are lost; there are none if it was in sync. consensus.Recover has the details.
//
// Choose a host that had a vote to the end: one that was drained or gone knows only an old view. If
// it is no peer, first put it into Options.Peers on every host, in place of a lost one. Otherwise
// Open refuses it with kv.ErrInvalid: the peers would never ask it, and bootstrap an empty cluster.
//
// Empty no directory that still has data: it may hold later writes than this host. On every other
// host that has one, peer or not, remove only "raft" in it. Start those hosts together with this
// one. Restart the workers: they stay with the cluster as it was.
//
// If no copy that is left was in sync, the group waits for Node.Failover with Force. Ready says so.
// Each group needs its own call, on one of its members among Host.Nodes.
//
// The error matches kv.ErrLocked if the host runs, and consensus.ErrNoState if dir holds no voter.
// It matches kv.ErrDamaged if the data of a node is damaged. Nothing has changed then. If there is
// no other survivor, move that node's directory away for the call, and back before the host starts.
// If the store cannot be opened then, the host moves it into data/damaged-TIME and starts an empty
// one. That folder stays until you remove it. Prefer a backup to forcing the empty node.
//
// For an encrypted directory, the error matches kv.ErrEncryptionKey. Call RecoverEncrypted.
func Recover(ctx context.Context, dir string) error { return RecoverEncrypted(ctx, dir) }

// RecoverEncrypted is Recover for a directory that may be encrypted with any of the keys. It needs
// them to check the data, and neither encrypts a directory nor changes its key.
func RecoverEncrypted(ctx context.Context, dir string, keys ...[]byte) error {
	if _, err := crypt.NewKeys(keys...); err != nil {
		return invalid("%w", err)
	}
	o, err := readOwner(dir)
	if err != nil {
		return err
	}
	if dir == "" || o == (owner{}) {
		return fmt.Errorf("%w: %q is not the directory of a host", consensus.ErrNoState, dir)
	}
	if err := checkStores(ctx, dir, keys); err != nil {
		return err
	}
	t, err := o.unreachable()
	if err != nil {
		return err
	}
	defer t.Close()
	// The log is about to count again, so the next start must not put it aside.
	if holds(dir, leftDir) {
		if _, err := consensus.Inspect(filepath.Join(dir, voterDir)); err != nil {
			return voterError(err)
		}
		err := errors.Join(os.Remove(filepath.Join(dir, leftDir)), disk.OS{}.Sync(dir))
		if err != nil {
			return diskError(err)
		}
	}
	return voterError(consensus.Recover(ctx, consensus.Options{
		ID: o.ID, Dir: filepath.Join(dir, voterDir), Transport: t, Readmit: true,
		Peers: []consensus.Peer{{ID: o.ID, Addr: o.Addr}},
	}))
}

// checkStores verifies the data of all nodes in the directory of a closed host.
func checkStores(ctx context.Context, dir string, keys [][]byte) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return diskError(err)
	}
	for _, f := range files {
		path := filepath.Join(dir, f.Name())
		if stem, _ := mux.Parse(cluster.NodeID(f.Name())); stem != nodeDir || !badger.Exists(path) {
			continue
		}
		switch _, err := badger.Inspect(ctx, path, keys...); {
		case errors.Is(err, kv.ErrDamaged):
			return fmt.Errorf("%w: %w; recover another survivor; if there is none, "+
				"move %s away, recover, and move it back; if it cannot be opened then, the host "+
				"keeps it in a folder damaged-TIME and starts empty, so prefer a backup",
				kv.ErrStorage, err, path)
		case err != nil:
			return cmp.Or(ctx.Err(), fmt.Errorf("%w: %w", kv.ErrStorage, err))
		}
	}
	return nil
}
