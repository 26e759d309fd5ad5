package kvgocron

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/internal/adapt"
	"github.com/hessonite/kv/kvlock"
)

// ErrTaken means that another host has this run of a job, or that an earlier run has not ended.
// gocron passes it to the listener AfterLockError.
var ErrTaken = errors.New("kvgocron: the run is taken")

const (
	defaultTolerance = 500 * time.Millisecond
	// maxTolerance keeps a run by hand from standing in for a scheduled run that is hours away.
	// gocron does not tell a locker which kind it asks for.
	maxTolerance = time.Minute
	// remember is how long the store knows of a run beyond the tolerance. It covers a call that
	// waits until its deadline, on a host whose clock is as much behind.
	remember = 2 * adapt.Timeout
)

// Locker implements gocron.Locker. It is safe for concurrent use.
type Locker struct {
	node      *kv.Node
	prefix    string
	tolerance time.Duration
}

var _ gocron.Locker = (*Locker)(nil)

// NewLocker returns a locker. All lockers of a cluster that have the same name share their jobs.
//
// Timers that fire less than tolerance apart, by the cluster's time, are for the same run.
// So is a run by hand within that time. Choose five seconds, or half of the shortest interval
// between two runs of a job if that is less. Zero or less counts as half a second, and more than a
// minute as a minute.
func NewLocker(n *kv.Node, name string, tolerance time.Duration) *Locker {
	if tolerance <= 0 {
		tolerance = defaultTolerance
	}
	return &Locker{n, adapt.Prefix("gocron", name), min(tolerance, maxTolerance)}
}

// Lock takes the run of a job that is due now, or fails with ErrTaken. It waits through a failover.
// If ctx has no deadline, it ends after 30 seconds at the latest.
func (l *Locker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	due := l.node.Now()
	ctx, cancel := adapt.Bound(ctx)
	defer cancel()
	if err := l.claim(ctx, job, due); err != nil {
		return nil, err
	}
	lock, err := tryLock(ctx, l.node, l.prefix+"running/"+job)
	if errors.Is(err, kvlock.ErrHeld) {
		return nil, fmt.Errorf("%w: %w", ErrTaken, err)
	}
	if err != nil {
		return nil, err
	}
	return running{lock}, nil
}

// claim succeeds on one host for each run. A lock that is kept for the tolerance would not do: a
// failover can delay another host's request until that lock is free again.
func (l *Locker) claim(ctx context.Context, job string, due time.Time) error {
	key := []byte(l.prefix + "due/" + job)
	_, err := l.node.Update(ctx, key, func(old kv.Item, b *kv.Batch) error {
		last, err := strconv.ParseInt(string(old.Value), 10, 64)
		// A run that lies further ahead than any call waits was noted by a clock that was wrong.
		since := due.Sub(time.Unix(0, last))
		if err == nil && since < l.tolerance && since > -remember {
			return ErrTaken
		}
		b.Set(key, strconv.AppendInt(nil, due.UnixNano(), 10), kv.TTL(l.tolerance+remember))
		return nil
	})
	return err
}

// running keeps the next run of a job from beginning.
type running struct{ lock *kvlock.Lock }

func (r running) Unlock(ctx context.Context) error { return r.lock.Release(ctx) }
