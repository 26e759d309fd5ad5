package kvarchive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/kvlock"
)

// Options configures Run. Give all hosts the same. Each zero field has a default.
type Options struct {
	// Every is the time from one cut to the next. Default 10 s, at least 100 ms. After a cut that
	// gave the cluster much work, the archive rests for 20 times as long as that took.
	Every time.Duration
	// Keep is how long each moment stays restorable. Default 7 days. The last cut always stays. A
	// gap between two cuts counts for a quarter of Keep at most, or twice Every if that is longer.
	// So a host whose clock is far ahead does not empty the archive.
	Keep time.Duration
	// Timeout bounds one cut, and so how long the primaries keep overwritten entries for a slow
	// store. It must allow for a full backup. Default 15 minutes.
	Timeout time.Duration
	// WarnAfter is the age of the last good cut from which the status reports a problem. Default 10
	// minutes, or three times Every if that is longer.
	WarnAfter time.Duration
	// Name tells the archives of one cluster apart, if it has several. It is a part of a name as in
	// Store. Default "main".
	Name string
	// Logger gets failures, and changes of the holder. Default: the node's logger.
	Logger hclog.Logger
}

const (
	minEvery = 100 * time.Millisecond
	// lockTTL outlasts a failover. When the holder dies, the cuts pause for so long.
	lockTTL = 10 * time.Second
	// yieldFor lets other hosts take the lock first.
	yieldFor = time.Second
)

func (o Options) withDefaults() (Options, error) {
	o.Every = cmp.Or(o.Every, 10*time.Second)
	o.Keep = cmp.Or(o.Keep, 7*24*time.Hour)
	o.Timeout = cmp.Or(o.Timeout, 15*time.Minute)
	o.WarnAfter = cmp.Or(o.WarnAfter, max(10*time.Minute, 3*o.Every))
	o.Name = cmp.Or(o.Name, "main")
	switch {
	case o.Every < minEvery:
		return o, fmt.Errorf("%w: Every is %v, at least %v", kv.ErrInvalid, o.Every, minEvery)
	case min(o.Keep, o.Timeout, o.WarnAfter) < time.Second:
		return o, fmt.Errorf("%w: Keep, Timeout and WarnAfter are a second or more", kv.ErrInvalid)
	case !validPart(o.Name):
		return o, fmt.Errorf("%w: %.40q is no name of an archive", kv.ErrInvalid, o.Name)
	}
	return o, nil
}

// Run archives the cluster of n in s, until ctx ends or n is closed. Call it on each host, with the
// same store. The host that holds a lock does the work, and all show the age of the last good cut
// in kv.Status.Archive. The cluster needs feature level 5, and must take writes.
//
// Run goes on through all failures of the store and the cluster. A host whose cuts fail for a
// minute lets another one try. Run returns the error of ctx, kv.ErrClosed, or at once kv.ErrInvalid
// for bad options. After that, the age in the node's status only grows.
//
// For a planned stop, end ctx and wait for Run before the node is closed. Another host then takes
// over at once.
func Run(ctx context.Context, n *kv.Node, s Store, o Options) error {
	o, err := o.withDefaults()
	if err == nil && (n == nil || s == nil) {
		err = fmt.Errorf("%w: Run needs a node and a store", kv.ErrInvalid)
	}
	if err != nil {
		return fmt.Errorf("kvarchive: %w", err)
	}
	if o.Logger == nil {
		o.Logger = hook.NodeOf(n).Logger()
	}
	a := &archive{Options: o, node: n, store: impatient{s}, began: time.Now(),
		log: o.Logger.With("archive", o.Name)}
	a.show(news{})
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watcher.Go(func() { a.followNews(ctx) })
	for {
		l, err := kvlock.Acquire(ctx, n, ownTag+o.Name, lockTTL)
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

// archive is one call of Run.
type archive struct {
	Options
	node  *kv.Node
	store Store
	log   hclog.Logger
	began time.Time
}

// ownTag puts the keys of all archives and of their locks into one slot.
const ownTag = "{kvarchive}"

func (a *archive) key(what string) []byte {
	return []byte("kvarchive:" + ownTag + a.Name + ":" + what)
}

func isOwnKey(key []byte) bool {
	return strings.HasPrefix(string(key), "kvarchive:"+ownTag) ||
		strings.HasPrefix(string(key), "kvlock:"+ownTag+ownTag)
}
