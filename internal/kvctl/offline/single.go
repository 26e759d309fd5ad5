package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/kvhost"
)

// OpenSingle opens the directory of a stopped lone host or standalone node, to write to it. It
// starts no part, and leaves the directory's encryption as it is. The caller closes the store.
func OpenSingle(ctx context.Context, dir string, keys [][]byte) (*kv.Node, io.Closer, error) {
	// Opening a directory without its key changes nothing. A key would encrypt one that has none.
	n, store, err := openSingle(ctx, dir, nil)
	for _, key := range keys {
		if errors.Is(err, kv.ErrEncryptionKey) {
			n, store, err = openSingle(ctx, dir, key)
		}
	}
	if errors.Is(err, kv.ErrLocked) {
		return nil, nil, fmt.Errorf("%s is in use; ask the running process, with -addr", dir)
	}
	return n, store, err
}

func openSingle(ctx context.Context, dir string, key []byte) (*kv.Node, io.Closer, error) {
	if datadir.IsStandalone(dir) {
		n, err := kv.Open(ctx, kv.Options{Dir: dir, EncryptionKey: key})
		return n, n, err
	}
	// kvhost would make a new store in any other directory.
	if _, err := os.Stat(filepath.Join(dir, "host.json")); err != nil {
		return nil, nil, fmt.Errorf("%s is not the directory of a single host: %w", dir, err)
	}
	h, err := kvhost.Open(ctx, kvhost.Options{Dir: dir, Node: kv.Options{EncryptionKey: key}})
	if err != nil {
		return nil, nil, err
	}
	if err := h.Ready(ctx); err != nil {
		return nil, nil, errors.Join(err, h.Close())
	}
	return h.Node(), h, nil
}
