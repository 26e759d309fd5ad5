package kvarchive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/kvlock"
)

const (
	// lockTTL outlasts a failover. When the holder dies, the cuts pause for so long.
	lockTTL = 10 * time.Second
	// yieldFor lets other hosts take the lock first.
	yieldFor = time.Second
)

// Run archives the cluster of n in s, until ctx ends or n is closed. Call it on each host, with the
// same store. The host that holds a lock does the work, and all show the age of the last good cut
// in kv.Status.Archive. The cluster must take writes.
//
// Run goes on through all failures of the store and the cluster. A host whose cuts fail or hang
// for a minute lets another one try. Run returns the error of ctx, kv.ErrClosed, or at once
// kv.ErrInvalid for bad options. If no host runs the archive any more, it becomes late: see Retire.
//
// For a planned stop, end ctx and wait for Run before the node is closed. Another host then takes
// over at once.
func Run(ctx context.Context, n *kv.Node, s Store, o Options) error {
	o, err := o.withDefaults()
	if err == nil && (n == nil || s == nil) {
		err = fmt.Errorf("%w: Run needs a node and a store", kv.ErrInvalid)
	}
	if err == nil && o.Cipher != nil {
		_, err = o.Cipher.Encrypt(io.Discard)
	}
	if err != nil {
		return fmt.Errorf("kvarchive: %w", err)
	}
	if o.Logger == nil {
		o.Logger = hook.NodeOf(n).Logger()
	}
	a := &archive{Options: o, node: n, store: newImpatient(s), began: clock.Start(),
		log: o.Logger.With("archive", o.Name)}
	a.show(news{})
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tasks.Go(func() { a.followNews(ctx) })
	if o.DrillDir != "" {
		tasks.Go(func() { a.keepDrilling(ctx) })
	}
	for {
		// Acquire would keep it to itself that the cluster has no room for the lock.
		l, err := kvlock.TryAcquire(ctx, n, node.ArchiveTag+o.Name, lockTTL)
		a.noteFull(err)
		if err != nil {
			l, err = kvlock.Acquire(ctx, n, node.ArchiveTag+o.Name, lockTTL)
		}
		if err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		if err := a.hold(ctx, l); ctx.Err() == nil && !errors.Is(err, kv.ErrClosed) {
			a.log.Warn("this host gives up the archive", "error", err)
		}
		if err := wait.Sleep(ctx, yieldFor); err != nil {
			return err
		}
	}
}

// Retire makes the cluster forget an archive that no host runs any more, so that its status stops
// calling it late. name is Options.Name. The store stays as it is. Other processes that have run
// the archive show it until they restart.
//
// Retire fails with kvlock.ErrHeld while a host runs the archive.
func Retire(ctx context.Context, n *kv.Node, name string) error {
	a := archive{Options: Options{Name: cmp.Or(name, defaultName)}}
	l, err := kvlock.TryAcquire(ctx, n, node.ArchiveTag+a.Name, lockTTL)
	if err != nil {
		return fmt.Errorf("kvarchive: %w", err)
	}
	var b kv.Batch
	l.Guard(&b)
	for _, suffix := range []string{node.NewsSuffix, stateSuffix, state1Suffix, drillSuffix,
		ledgerSuffix, reviewSuffix} {
		b.Delete(a.key(suffix))
	}
	if _, err = n.Write(ctx, &b); err == nil {
		hook.NodeOf(n).Archives.Forget(a.Name)
	}
	if err = errors.Join(err, l.Release(ctx)); err != nil {
		return fmt.Errorf("kvarchive: %w", err)
	}
	return nil
}

// archive is one call of Run.
type archive struct {
	Options
	node  *kv.Node
	store impatient
	log   hclog.Logger
	began clock.Stopwatch

	foreign atomic.Pointer[foreignTimeline] // for the next takeover
	full    atomic.Pointer[refusal]         // the latest
}

func (a *archive) key(suffix string) []byte { return []byte(node.ArchivePrefix + a.Name + suffix) }

func isOwnKey(key []byte) bool {
	return strings.HasPrefix(string(key), node.ArchivePrefix) ||
		strings.HasPrefix(string(key), "kvlock:"+node.ArchiveTag+node.ArchiveTag)
}
