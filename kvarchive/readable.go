package kvarchive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/wait"
)

// An archive without a Cipher shows what the hosts' EncryptionKey hides. So none begins while a
// host encrypts its data. One that exists goes on, because it may be the only backup.

// askForKeysEvery is how often the holder of a readable archive asks whether the hosts encrypt.
const askForKeysEvery = 10 * time.Minute

var (
	errEncryptedData = errors.New("the hosts encrypt their data, and the archive has no Cipher; " +
		"make keys with `kvctl keygen`, and give all hosts the public one in Options.Cipher, or " +
		"choose a readable archive with Options.Unencrypted")
	errNotBegun = fmt.Errorf("no backup is made: %w", errEncryptedData)
)

// isReadableByDefault reports whether the archive is readable although nobody has chosen that.
func (o Options) isReadableByDefault() bool { return o.Cipher == nil && !o.Unencrypted }

// refuseNewReadable fails if the first cut of an archive would show encrypted data.
func (h *holder) refuseNewReadable(ctx context.Context) error {
	if !h.isReadableByDefault() {
		return nil
	}
	if h.state.Timeline != "" { // the usual takeover waits for no list, and for no dead host
		if m, err := readMarker(ctx, h.store, h.state.Timeline); m.Number > 0 || err != nil {
			return err
		}
	}
	if encrypted, err := h.isDataEncrypted(ctx); !encrypted {
		return err
	}
	if exists, err := h.exists(ctx); exists || err != nil {
		return err
	}
	return errNotBegun
}

// exists reports whether the store has a cut of the holder's timeline, or of the one before. The
// state alone does not tell: a restored copy of the cluster has it too, and another store.
func (h *holder) exists(ctx context.Context) (bool, error) {
	s := h.state
	if s.Timeline == "" {
		var err error
		if s, _, err = h.readState(ctx, state1Suffix); err != nil {
			return false, err
		}
	}
	for _, timeline := range []string{s.Timeline, s.Follows, s.Upgrades} {
		if timeline == "" {
			continue
		}
		for _, err := range h.store.List(ctx, cutsFolder+timeline+"/") {
			return err == nil, err
		}
	}
	return false, nil
}

// isDataEncrypted asks all nodes, because this one may be a worker, or lack a key.
func (a *archive) isDataEncrypted(ctx context.Context) (bool, error) {
	r, err := hook.NodeOf(a.node).Survey(ctx)
	if err != nil {
		return false, err
	}
	return r.Encrypts()
}

// keepAskingForKeys reports an archive that shows encrypted data.
func (h *holder) keepAskingForKeys(ctx context.Context) {
	const finding = "anybody can read it"
	for ctx.Err() == nil {
		pause := askForKeysEvery
		switch encrypted, err := h.isDataEncrypted(ctx); {
		case encrypted:
			h.findings.reportSure(finding, errEncryptedData)
		case err == nil:
			h.findings.reportSure(finding, nil)
		default:
			pause = glanceEvery
		}
		_ = wait.Sleep(ctx, pause)
	}
}
