package kvhost

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/kvhost/internal/mux"
)

// Nodes returns the nodes that run now, beginning with Node. There is one for each copy that the
// host holds. The host opens and closes all but the first as copies come and go.
func (h *Host) Nodes() []*kv.Node {
	h.mu.Lock()
	defer h.mu.Unlock()
	var all []*kv.Node
	for _, number := range slices.Sorted(maps.Keys(h.nodes)) {
		all = append(all, h.nodes[number])
	}
	return all
}

func (h *Host) numberedNodes() map[int]*kv.Node {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.nodes)
}

// numbered returns a node if it runs, or nil.
func (h *Host) numbered(number int) *kv.Node {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.nodes[number]
}

// dirOf returns the directory of a node: "data", "data#2" and so on.
func (c *settings) dirOf(number int) string {
	return filepath.Join(c.Dir, string(mux.Name(nodeDir, number)))
}

func (h *Host) openNode(ctx context.Context, number int) (*kv.Node, error) {
	o := h.cfg.Node
	o.ID, o.Logger = string(mux.Name(cluster.NodeID(h.cfg.ID), number)), h.cfg.Logger
	set := private.Of(&o)
	set.Hosted = true
	set.Host = h.shared
	set.SetAside = h.copies(h.coord.View()) > 1
	most := h.cfg.defaultMinInSync(countIDs(h.cfg.noted.Settled))
	if h.cfg.followsPeers {
		o.MinInSync, set.Host.MinInSync = max(o.MinInSync, most), h.minInSync
	}
	set.Host.Refusal = h.refusal
	set.Node.Wall = nil // the coordinator has the host's clock
	o.Transport, o.Coordinator = loyal{h.mux.Node(number).(port), h}, h.coord
	if number > 1 {
		o.Logger = o.Logger.Named("node" + strconv.Itoa(number))
	}
	if h.cfg.Dir != "" {
		o.Dir = h.cfg.dirOf(number)
	}
	n, err := kv.Open(ctx, o)
	if err == nil {
		if number == 1 {
			h.incarnation.Store(uint64(n.Status().Incarnation))
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		h.nodes[number] = n
	}
	return n, err
}

// reopenNodes opens the further nodes that have a directory.
func (h *Host) reopenNodes(ctx context.Context) error {
	if h.cfg.Dir == "" {
		return nil
	}
	files, err := os.ReadDir(h.cfg.Dir)
	if err = errors.Join(err, os.RemoveAll(filepath.Join(h.cfg.Dir, retiredDir))); err != nil {
		return diskError(err)
	}
	var numbers []int
	for _, f := range files {
		switch stem, number := mux.Parse(cluster.NodeID(f.Name())); {
		case stem != nodeDir || number <= 1:
		case h.cfg.needsRekey(number): // in turn, so that the disk needs space for one copy only
			if _, err := h.openNode(ctx, number); err != nil {
				return err
			}
		default:
			numbers = append(numbers, number)
		}
	}
	return inParallel(numbers, func(number int) error {
		_, err := h.openNode(ctx, number)
		return err
	})
}

// retireNode closes a further node and removes its directory.
func (h *Host) retireNode(number int) error {
	h.mu.Lock()
	n := h.nodes[number]
	delete(h.nodes, number)
	h.mu.Unlock()
	if n == nil {
		return nil
	}
	s := n.Status() // the only copy goes on despite damage
	damaged := errors.Is(s.Reason, kv.ErrDamaged) || s.Damage != nil && s.Keys > 0
	closeErr := n.Close() // a store that has failed must go all the same
	if h.cfg.Dir != "" {
		if err := datadir.CheckUnused(h.cfg.dirOf(number)); err != nil {
			return errors.Join(closeErr, err) // the next start retires the node again
		}
	}
	// The first node is never retired, so its directory keeps what is damaged.
	err := badger.PassOnAsides(disk.OS{}, h.cfg.dirOf(number), h.cfg.dirOf(1), damaged)
	if err != nil {
		return errors.Join(closeErr, diskError(err))
	}
	// Half a directory would count as damaged at the next start, so it loses its name first.
	retired := filepath.Join(h.cfg.Dir, retiredDir)
	err = errors.Join(os.RemoveAll(retired), os.Rename(h.cfg.dirOf(number), retired),
		disk.OS{}.Sync(h.cfg.Dir))
	if err == nil {
		err = os.RemoveAll(retired)
	}
	return errors.Join(closeErr, diskError(err))
}

// local is the host as package kvbalance sees it.
type local struct {
	*Host
	turn chan struct{} // holds a token while a node is opened or retired
}

// change calls f with the number of one of the host's nodes, while no other call runs.
func (l local) change(ctx context.Context, id cluster.NodeID, f func(number int) error) error {
	host, number := mux.Parse(id)
	if string(host) != l.cfg.ID {
		return fmt.Errorf("%w: %q is no node of host %q", kv.ErrInvalid, id, l.cfg.ID)
	}
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
		return f(number)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Open implements kvbalance.Local.
func (l local) Open(ctx context.Context, id cluster.NodeID) (n *kv.Node, err error) {
	err = l.change(ctx, id, func(number int) (err error) {
		if n = l.numbered(number); n == nil {
			n, err = l.openNode(ctx, number)
		}
		return err
	})
	return n, err
}

// Retire implements kvbalance.Local.
func (l local) Retire(ctx context.Context, id cluster.NodeID) error {
	return l.change(ctx, id, l.retireNode)
}

// inParallel calls f for all elements at once, and returns all errors.
func inParallel[T any](list []T, f func(T) error) error {
	errs := make([]error, len(list))
	var wg sync.WaitGroup
	for i, v := range list {
		wg.Go(func() { errs[i] = f(v) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
