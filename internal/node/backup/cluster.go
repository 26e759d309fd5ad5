package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/txn"
	"github.com/hessonite/kv/transport"
)

// stallLimit is how long one call of the caller's code may take. Meanwhile all primaries keep old
// entries for it.
const stallLimit = 2 * time.Minute

var errStalled = fmt.Errorf("%w: the backup's destination has stood still for %v",
	context.DeadlineExceeded, stallLimit)

// Create returns the destination of a group's file.
type Create = func(cluster.GroupID) (io.WriteCloser, error)

// BackupCluster writes all groups as they were at one moment, one after the other.
func (svc *Service) BackupCluster(
	ctx context.Context, since txn.Since, create Create,
) (txn.Since, error) {
	if create == nil {
		return nil, kverr.InOp("backup", "", fmt.Errorf("%w: create is nil", kverr.ErrInvalid))
	}
	ctx, done := svc.tasks.UntilCancel(ctx)
	defer done()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if err := svc.state.NeedView(ctx); err != nil {
		return nil, kverr.InOp("backup", "", err)
	}
	// A caller may collect versions for years. Only those of today's groups are sent.
	since, groups := maps.Clone(since), svc.coord.View().Groups
	maps.DeleteFunc(since,
		func(id cluster.GroupID, _ cluster.Version) bool { return groups[id].Slots.IsEmpty() })
	versions := txn.Since{}
	err := svc.captureAll(ctx, since, func(parts []txn.Captured) error {
		for _, p := range parts {
			if err := svc.writePart(ctx, p, &watched{create: create, cancel: cancel}); err != nil {
				return fmt.Errorf("group %s: %w", p.Group, err)
			}
			versions[p.Group] = p.Version
		}
		return nil
	})
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		return nil, kverr.InOp("backup", "", err)
	}
	return versions, nil
}

func (svc *Service) writePart(ctx context.Context, p txn.Captured, out *watched) error {
	primary, err := svc.awaitInView(ctx, p)
	if err == nil {
		err = out.open(p.Group)
	}
	if err != nil {
		return err
	}
	if primary.ID == svc.cfg.ID {
		err = svc.copyKept(ctx, out, p.Token)
	} else {
		_, err = svc.fetch(ctx, out, primary, request{Group: p.Group, Token: p.Token})
	}
	return out.close(err)
}

// awaitInView waits until this node's view has a group and its primary. So create can look up the
// group's name, even just after a split.
func (svc *Service) awaitInView(ctx context.Context, p txn.Captured) (transport.Peer, error) {
	wait, cancel := svc.cfg.WithTimeout(ctx, svc.cfg.ProposeTimeout)
	defer cancel()
	for wait.Err() == nil {
		v := svc.coord.View()
		_, hasGroup := v.Groups[p.Group]
		if n, hasNode := v.Nodes[p.Node]; hasGroup && hasNode {
			return transport.Peer{ID: p.Node, Addr: n.Addr}, nil
		}
		_ = svc.tasks.Sleep(wait, pollEvery)
	}
	if ctx.Err() != nil {
		return transport.Peer{}, context.Cause(ctx)
	}
	return transport.Peer{}, fmt.Errorf("%w: this node has not heard of the group yet",
		kverr.ErrRecovering)
}

// copyKept writes a file that this node keeps. Another goroutine holds the captures, so that it can
// close them while w is stuck.
func (svc *Service) copyKept(ctx context.Context, w io.Writer, token uint64) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var v cluster.Version
	frames, end := make(chan []byte), make(chan error, 1)
	wg.Go(func() {
		var err error
		v, err = svc.sendKept(ctx, frames, token)
		end <- err
	})
	for in := (receiver{w: w}); ; {
		select {
		case msg := <-frames:
			if _, err := in.take(msg); err != nil {
				return err
			}
		case err := <-end:
			if err == nil {
				_, err = in.take(encodeEnd(v, nil))
			}
			return err
		}
	}
}

// watched is the destination of a file. It ends the backup if one of its calls stalls.
type watched struct {
	create Create
	cancel context.CancelCauseFunc
	w      io.WriteCloser
}

func (o *watched) watch() (stop func() bool) {
	return time.AfterFunc(stallLimit, func() { o.cancel(errStalled) }).Stop
}

func (o *watched) open(id cluster.GroupID) (err error) {
	defer o.watch()()
	if o.w, err = o.create(id); err == nil && o.w == nil {
		err = fmt.Errorf("%w: create has returned nil", kverr.ErrInvalid)
	}
	return err
}

func (o *watched) Write(b []byte) (int, error) {
	defer o.watch()()
	return o.w.Write(b)
}

// close returns the first error. The reader of a pipe must not take a failure for the file's end.
func (o *watched) close(failure error) error {
	defer o.watch()()
	if failure == nil {
		return o.w.Close()
	}
	if pipe, ok := o.w.(interface{ CloseWithError(error) error }); ok {
		_ = pipe.CloseWithError(failure)
	} else {
		_ = o.w.Close()
	}
	return failure
}
