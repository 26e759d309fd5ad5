package guard

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"

	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/crypt"
)

// Badger encrypts its files with data keys, and keeps those in a registry, which it encrypts with
// the key that it is given. Here an encrypted database has exactly one data key for all its life.

const (
	dataKeyID = 1
	// The registry has 16 random bytes, a greeting, and each data key behind its length and its
	// checksum.
	greeting       = "Hello Badger"
	registryHeader = 16 + len(greeting)
	maxRegistry    = 256
)

func registryOptions(dir string, key *crypt.Key) badger.KeyRegistryOptions {
	return badger.KeyRegistryOptions{Dir: dir, EncryptionKey: key.For("badger").Bytes()}
}

// WithKey returns the options for a database that MakeDataKey has prepared.
func WithKey(o badger.Options, key *crypt.Key) badger.Options {
	return o.WithEncryptionKey(registryOptions(o.Dir, key).EncryptionKey).
		WithEncryptionKeyRotationDuration(time.Duration(math.MaxInt64))
}

// MakeDataKey gives a new database its data key. It does nothing if the database has a registry,
// or key is nil.
func MakeDataKey(dir string, key *crypt.Key) error {
	if key == nil {
		return nil
	}
	_, err := os.Lstat(filepath.Join(dir, badger.KeyRegistryFileName))
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	o := registryOptions(dir, key)
	o.EncryptionKeyRotationDuration = math.MinInt64 // a key is due, whatever the clock says
	r, err := badger.OpenKeyRegistry(o)
	if err != nil {
		return err
	}
	_, err = r.LatestDataKey()
	return errors.Join(err, r.Close())
}

// ReadDataKey checks the registry of a database, and returns the data key, or nil if key is. The
// caller knows that key is the right one, so a registry that does not fit is damaged.
func ReadDataKey(dir string, key *crypt.Key) (*pb.DataKey, error) {
	path := filepath.Join(dir, badger.KeyRegistryFileName)
	b, err := readHead(path, maxRegistry)
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && key == nil: // Badger writes it again
		return nil, nil
	case missing:
		return nil, diskerr.Damaged("%s is missing", path)
	case err != nil:
		return nil, err
	case key == nil && string(b[min(len(b), 16):]) == greeting:
		return nil, nil
	case key == nil, len(b) < registryHeader+8, len(b) == maxRegistry,
		int64(binary.BigEndian.Uint32(b[registryHeader:])) != int64(len(b)-registryHeader-8):
		return nil, diskerr.Damaged("%s has a wrong header", path)
	}
	o := registryOptions(dir, key)
	o.ReadOnly = true
	r, err := badger.OpenKeyRegistry(o)
	if err != nil {
		return nil, diskerr.FromOpen(dir, fmt.Errorf("read %s: %w", path, err))
	}
	dk, err := r.DataKey(dataKeyID)
	if err != nil || len(dk.Data) != crypt.KeySize {
		return nil, diskerr.Damaged("%s has no data key", path)
	}
	return dk, nil
}
