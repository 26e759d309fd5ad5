package backup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/txn"
)

// This is the primary's side of a backup of the cluster. It keeps its part of the cut until the
// caller comes for the file, even if it has become a replica by then.

var errCutGone = &kverr.OpError{Op: "backup", Heals: true, Hint: "back up again",
	Err: fmt.Errorf("%w: a node has given up its part of the cut: it has stopped, its data was "+
		"replaced, or it has not heard from the caller", kverr.ErrVersionGone)}

// kept is a file that waits to be written. Whoever takes it from the shelf closes it.
type kept struct {
	*file
	since cluster.LSN // that the caller has, if that is a part of the history; otherwise 0
	ended <-chan struct{}
}

// shelf has the kept files by their tokens.
type shelf struct {
	mu    sync.Mutex
	files map[uint64]*kept
}

func (s *shelf) put(token uint64, k *kept) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.files == nil {
		s.files = map[uint64]*kept{}
	}
	s.files[token] = k
}

func (s *shelf) take(token uint64) *kept {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.files[token]
	delete(s.files, token)
	return k
}

// Capture captures the store of a primary that serves slots. The file is incremental if the store
// or the log can continue the version that since has for its group.
func (svc *Service) Capture(slots cluster.SlotSet, since txn.Since) (txn.Capture, error) {
	earlier := since[svc.engine.Base().History.Group]
	b, err := svc.snapshot(earlier)
	if errors.Is(err, kverr.ErrVersionGone) {
		b, err = svc.snapshot(cluster.Version{})
	}
	if err != nil {
		return nil, err
	}
	b.sum.Slots = slots
	k := &kept{file: b}
	if earlier.LSN() <= b.sum.LSN && replog.IsPartOf(b.sum.History, earlier) {
		k.since = earlier.LSN()
	}
	return k, nil
}

func (k *kept) Group() cluster.GroupID { return k.sum.History.Group }

func (k *kept) Version() cluster.Version { return k.sum.Version() }

func (k *kept) Close() { k.close() }

func (k *kept) Keep(token uint64, ended <-chan struct{}) {
	k.ended = ended
	k.svc.shelf.put(token, k)
	k.svc.tasks.Go(func(ctx context.Context) {
		select {
		case <-ended:
		case <-ctx.Done():
		}
		if k.svc.shelf.take(token) != nil {
			k.close()
		}
	})
}

// sendKept sends a kept file. When its cut ends, it lets go of the file at once, also if nobody
// takes the frames.
func (svc *Service) sendKept(
	ctx context.Context, frames chan []byte, token uint64,
) (cluster.Version, error) {
	k := svc.shelf.take(token)
	if k == nil {
		return cluster.Version{}, errCutGone
	}
	defer k.close()
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	wg.Go(func() {
		select {
		case <-k.ended:
			cancel(errCutGone)
		case <-ctx.Done():
		}
	})
	k.useLog(ctx, k.since)
	k.leaveOutSplits(svc.coord.View())
	err := k.write(ctx, bufio.NewWriterSize(sender{ctx, frames}, 64<<10))
	if errors.Is(err, kverr.ErrClosed) { // a full sync also closes the store that it replaces
		return cluster.Version{}, errCutGone
	}
	return k.Version(), err
}
