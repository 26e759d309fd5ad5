package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/presence"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/kvhost"
)

// OpenSingle opens the directory of a stopped lone host or standalone node, to write to it. It
// starts no part, and leaves the directory's encryption as it is. The caller closes the store. A
// service that starts meanwhile waits for that.
func OpenSingle(ctx context.Context, dir string, keys [][]byte) (*kv.Node, io.Closer, error) {
	leave, err := presence.EnterAsGuest(dir)
	if err != nil {
		return nil, nil, inUseError(dir)
	}
	// Opening a directory without its key changes nothing. A key would encrypt one that has none.
	n, store, err := openSingle(ctx, dir, nil)
	for _, key := range keys {
		if errors.Is(err, kv.ErrEncryptionKey) {
			n, store, err = openSingle(ctx, dir, key)
		}
	}
	if errors.Is(err, kv.ErrLocked) {
		err = inUseError(dir)
	}
	if err != nil {
		leave()
		return nil, nil, err
	}
	return n, guestStore{store, leave}, nil
}

// guestStore is a store that lets a waiting service start when it is closed.
type guestStore struct {
	store io.Closer
	leave func()
}

func (g guestStore) Close() error {
	defer g.leave()
	return g.store.Close()
}

func openSingle(ctx context.Context, dir string, key []byte) (*kv.Node, io.Closer, error) {
	if datadir.IsStandalone(dir) {
		n, err := kv.Open(ctx, kv.Options{Dir: dir, EncryptionKey: key})
		return n, n, err
	}
	// kvhost would make a new store in any other directory.
	err := presence.CheckOwner(filepath.Join(dir, "host.json"))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil, fmt.Errorf("%s is not the directory of a single host: %w", dir, err)
	}
	if err != nil {
		return nil, nil, err
	}
	o := kvhost.Options{Dir: dir, NoSocket: true, Node: kv.Options{EncryptionKey: key}}
	h, err := kvhost.Open(ctx, o)
	if err != nil {
		return nil, nil, err
	}
	if err := h.Ready(ctx); err != nil {
		return nil, nil, errors.Join(err, h.Close())
	}
	return h.Node(), h, nil
}
