package kvhost

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/localsock"
	"github.com/hessonite/kv/internal/presence"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/transport"
)

const (
	// attachTimeout is how long Attach waits while the directory is locked and has no socket. That
	// is so while the service starts or stops, and while another command is the guest.
	attachTimeout = 30 * time.Second
	// attachPoll is how often Attach checks whether the service has come or gone.
	attachPoll = 200 * time.Millisecond
)

// Attach gives a maintenance command the store of the service that has these options, whether the
// service runs or not. It returns when the given parts are prepared, and they are usually the
// service's tables. It ignores Options.Parts, and never creates a store. Close the host as usual.
//
// How Attach gets there depends on the service:
//
//   - A lone host that runs: the command becomes a client host, through a socket in Options.Dir. It
//     must run as the user of the service, or as root. It outlasts a restart of the service, during
//     which its requests wait for Options.Node.Patience.
//   - A lone host that is stopped: the command opens the directory as a guest, and must run as the
//     owner of the files. [Start] waits until the guest has closed its host.
//   - A host with Peers: the command becomes a client host of the cluster, over TCP.
//
// A client host counts as a running program for migrations, indexes, expiries and schedules. So
// give it the declarations of the service, and best make it a subcommand of the same executable.
//
// A guest runs no background check, repair, migration or schedule. If its start would repair an
// index, raise the feature level, newly require a migration, or introduce another Options.Expires
// or ExpiresVersion of a table, Attach fails with "start the service first".
//
// If the directory is locked and has no socket, Attach waits for 30 s, and then fails with
// [kv.ErrLocked]. The service then has Options.NoSocket or an earlier release, or another command
// is the guest. An error about the user matches [fs.ErrPermission]. Attach logs as Start does, and
// sets the same memory limit.
func Attach(ctx context.Context, o Options, parts ...kv.Part) (*Host, error) {
	o.Parts = parts
	o = withDefaultLog(o)
	if !o.runsAlone() {
		cfg, err := newConfig(o.forClient())
		if err != nil {
			return nil, err
		}
		return startHost(ctx, cfg)
	}
	// The command may change its working directory, and dial again afterwards.
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, diskError(err)
	}
	o.Dir = dir
	guest, err := newConfig(o.forGuest())
	if err != nil {
		return nil, err
	}
	guest.isGuest = true
	for began := time.Now(); ; {
		h, err := attachThroughSocket(ctx, o)
		if errors.Is(err, localsock.ErrNobodyListens) {
			h, err = startGuest(ctx, guest)
		}
		if !errors.Is(err, kv.ErrLocked) {
			return h, err
		}
		if time.Since(began) >= attachTimeout || !sleep(ctx, attachPoll) {
			return nil, errors.Join(lockedWithoutSocket(dir), ctx.Err())
		}
	}
}

func lockedWithoutSocket(dir string) error {
	return fmt.Errorf("%w: %s: %w by a process that has no socket there: a service with "+
		"Options.NoSocket or of an earlier release, or another maintenance command; try again when "+
		"that has ended", kv.ErrStorage, dir, kv.ErrLocked)
}

// forClient returns the options of a client host of the service's cluster.
func (o Options) forClient() Options {
	o.Dir = ""
	o.Listen = ""
	o.Advertise = ""
	o.ID = presence.AttachedName // newConfig adds a random suffix
	if _, isNamed := o.Transport.(transport.Identified); isNamed {
		o.ID = ""
	}
	o.Node.Sync = 0
	o.Node.EncryptionKey = nil
	o.Node.OldEncryptionKeys = nil
	o.Node.StatusURL = ""
	return o
}

// forGuest returns the options with which a guest opens the directory of a lone host.
func (o Options) forGuest() Options {
	o.NoSocket = true // whoever attached to the guest would lose the store with its end
	o.RaiseLevelAfter = -1
	return o
}

// attachThroughSocket starts a client host of the lone host that has the options. Its error matches
// localsock.ErrNobodyListens if that host does not run, or stops before the client is ready.
func attachThroughSocket(ctx context.Context, o Options) (*Host, error) {
	if err := localsock.Probe(ctx, o.Dir, localsock.Host); err != nil {
		return nil, err
	}
	client := o.forClient()
	client.Cluster = loneCluster
	client.Peers = []string{loneID + "=" + survey.LoneAddr}
	cfg, err := newConfig(client)
	if err != nil {
		return nil, err
	}
	cfg.loneDir = o.Dir
	cfg.Secret = "" // the socket needs none, and package fmt would print it with the host
	withdraw, err := presence.Announce(o.Dir, cfg.ID)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, localsock.ErrNobodyListens
	}
	if err != nil {
		return nil, diskError(err)
	}
	h, err := startWhileHostListens(ctx, cfg)
	if err != nil {
		withdraw()
		return nil, err
	}
	h.afterClose = withdraw
	return h, nil
}

// startWhileHostListens is startHost, but gives up if the lone host stops, which may be for good.
func startWhileHostListens(ctx context.Context, cfg settings) (*Host, error) {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watching.Go(func() {
		for sleep(ctx, attachPoll) {
			err := localsock.Probe(ctx, cfg.loneDir, localsock.Host)
			if errors.Is(err, localsock.ErrNobodyListens) {
				cancel(err)
			}
		}
	})
	h, err := startHost(ctx, cfg)
	if err != nil && errors.Is(context.Cause(ctx), localsock.ErrNobodyListens) {
		return nil, localsock.ErrNobodyListens
	}
	return h, err
}

// startGuest opens the directory of a lone host that is stopped.
func startGuest(ctx context.Context, cfg settings) (*Host, error) {
	leave, err := presence.EnterAsGuest(cfg.Dir)
	if err != nil {
		return nil, alias{err, kv.ErrLocked}
	}
	if err := cfg.checkGuest(); err != nil {
		leave()
		return nil, err
	}
	h, err := startHost(ctx, cfg)
	if err != nil {
		leave()
		return nil, err
	}
	h.afterClose = leave
	return h, nil
}

// checkGuest refuses a directory that only the service itself may open. It changes nothing.
func (c *settings) checkGuest() error {
	if err := c.checkRanAlone(); err != nil {
		return err
	}
	err := presence.CheckOwner(filepath.Join(c.Dir, ownerFile))
	if errors.Is(err, fs.ErrNotExist) || (err == nil && !badger.Exists(c.dirOf(1))) {
		return invalid("%s holds no store of a host; correct Options.Dir, or start the service "+
			"first", c.Dir)
	}
	if err != nil {
		return err
	}
	if holds(c.Dir, adoptingDir) {
		return invalid("the last start in %s has not finished; start the service first", c.Dir)
	}
	// The owner's file may lag behind the level, so the voter has the last word.
	if o, _ := readOwner(c.Dir); o.Format >= formatAt(feature.Floor) {
		return nil
	}
	voter, err := consensus.Inspect(filepath.Join(c.Dir, voterDir))
	if err != nil {
		return voterError(err)
	}
	if voter.View.Level < feature.Floor {
		return invalid("opening %s would raise its feature level from %d; start the service first",
			c.Dir, voter.View.Level)
	}
	return nil
}

// awaitGuests waits until no guest has the host's directory, and keeps guests out until admit is
// called.
func (c *settings) awaitGuests(ctx context.Context) (admit func(), _ error) {
	if c.Dir == "" || c.isGuest {
		return func() {}, nil
	}
	// The first line comes after a second, because Attach also locks for a moment while it waits.
	nextLine := time.Now().Add(time.Second)
	admit, err := presence.AwaitGuests(ctx, c.Dir, func() {
		if time.Now().After(nextLine) {
			nextLine = time.Now().Add(time.Minute)
			c.Logger.Warn("a maintenance command or kvctl has the directory, and the start waits "+
				"for its end", "dir", c.Dir)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w by a maintenance command or kvctl: %w", kv.ErrStorage,
			c.Dir, kv.ErrLocked, err)
	}
	return admit, nil
}

// mayRunHere implements hook.Host.MayRun, for a lone host and the processes attached to it.
func (c *settings) mayRunHere(node string) bool {
	if presence.IsAttachedID(node) {
		return presence.IsRunning(c.loneDir, node)
	}
	return cluster.NodeID(node).Host() == loneID
}
