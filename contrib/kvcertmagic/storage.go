package kvcertmagic

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/internal/adapt"
)

const (
	format     = 1
	headerSize = 1 + 8 // the format, and the time of the write
)

// Storage implements Storage, TryLocker and LockLeaseRenewer of package certmagic. Its methods are
// safe for concurrent use. A directory exists while there is a file below it.
type Storage struct {
	node   *kv.Node
	prefix string
	// The gates are for calls within handshakes: those that certmagic needs, and the others.
	needed, optional *adapt.Gate

	mu    sync.Mutex
	turns map[string]*turn // by the name of the lock
}

var _ interface {
	certmagic.Storage
	certmagic.TryLocker
	certmagic.LockLeaseRenewer
} = (*Storage)(nil)

// New returns a storage. All storages of a cluster that have the same name share their files and
// locks.
func New(n *kv.Node, name string) *Storage {
	return &Storage{
		node: n, prefix: adapt.Prefix("certmagic", name), turns: map[string]*turn{},
		needed: adapt.NewGate(n), optional: adapt.NewBriefGate(n, briefWait),
	}
}

// String names the storage in certmagic's log.
func (s *Storage) String() string { return "hessonite:" + s.prefix }

// file returns the key of a path. Paths that name the same file on a disk have the same key.
func (s *Storage) file(name string) []byte { return []byte(s.prefix + path.Clean("/" + name)[1:]) }

// dir returns what the keys below a path begin with.
func (s *Storage) dir(name string) []byte {
	return []byte(strings.TrimSuffix(string(s.file(name)), "/") + "/")
}

func notExist(op, name string) error {
	return &fs.PathError{Op: op, Path: name, Err: fs.ErrNotExist}
}

// Store writes a file.
func (s *Storage) Store(ctx context.Context, key string, value []byte) error {
	if slices.Equal(s.file(key), s.dir(key)) {
		return fmt.Errorf("%w: a file needs a name", kv.ErrInvalid)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	header := binary.BigEndian.AppendUint64([]byte{format}, uint64(s.node.Now().UnixNano()))
	set := func(ctx context.Context) error { // Once makes the node repeat it until the deadline
		id := s.node.NewRequestID()
		return s.node.Set(ctx, s.file(key), append(header, value...), kv.Once(id))
	}
	if inHandshake(ctx) && isStaple(key) {
		return s.optional.Write(ctx, s.file(key), set)
	}
	ctx, cancel := adapt.Bound(ctx)
	defer cancel()
	return set(ctx)
}

// Load returns the content of a file. If there is none, the error matches fs.ErrNotExist.
func (s *Storage) Load(ctx context.Context, key string) ([]byte, error) {
	content, _, err := s.read(ctx, key)
	return content, err
}

func (s *Storage) read(ctx context.Context, key string) (_ []byte, modified time.Time, _ error) {
	var value []byte
	get := func(ctx context.Context) (err error) {
		value, err = s.node.Get(ctx, s.file(key), kv.Linearizable())
		return err
	}
	var err error
	switch {
	case !inHandshake(ctx):
		err = adapt.Retry(ctx, get)
	case isStaple(key):
		err = s.optional.Read(ctx, s.file(key), get)
	default:
		err = s.needed.Read(ctx, s.file(key), get)
	}
	switch {
	case errors.Is(err, kv.ErrNotFound):
		return nil, time.Time{}, notExist("read", key)
	case err != nil:
		return nil, time.Time{}, err
	case len(value) < headerSize || value[0] != format:
		return nil, time.Time{}, fmt.Errorf("%w: %s has an unknown format", fs.ErrInvalid, key)
	}
	return value[headerSize:], time.Unix(0, int64(binary.BigEndian.Uint64(value[1:]))), nil
}

// Delete deletes a file, or a directory with all below it. It is not an error if there is none.
func (s *Storage) Delete(ctx context.Context, key string) error {
	return adapt.Retry(ctx, func(ctx context.Context) error {
		if err := s.node.Delete(ctx, s.file(key)); err != nil {
			return err
		}
		_, err := s.node.DeletePrefix(ctx, s.dir(key), kv.Sorted())
		return err
	})
}

// Exists reports whether there is a file or a directory. It returns false if it cannot tell.
//
// The exception is a certificate's file within a handshake, which then counts as there, as it does
// in certmagic's FileStorage. So certmagic serves the certificate that it has, and renews it in the
// background. Otherwise it would make the handshake wait for a new one.
func (s *Storage) Exists(ctx context.Context, key string) bool {
	if inHandshake(ctx) && isOfCertificate(key) {
		err := s.optional.Read(ctx, s.file(key), func(ctx context.Context) error {
			_, err := s.node.Get(ctx, s.file(key), kv.Linearizable())
			return err
		})
		return !errors.Is(err, kv.ErrNotFound)
	}
	_, err := s.Stat(ctx, key)
	return err == nil
}

// Stat describes a file or a directory. A directory has no size and no time. If there is neither,
// the error matches fs.ErrNotExist.
func (s *Storage) Stat(ctx context.Context, key string) (certmagic.KeyInfo, error) {
	ctx, cancel := adapt.Bound(ctx)
	defer cancel()
	content, modified, err := s.read(ctx, key)
	if err == nil {
		size := int64(len(content))
		return certmagic.KeyInfo{Key: key, Modified: modified, Size: size, IsTerminal: true}, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return certmagic.KeyInfo{}, err
	}
	files, err := s.below(ctx, key, 1)
	if err != nil {
		return certmagic.KeyInfo{}, err
	}
	if len(files) == 0 {
		return certmagic.KeyInfo{}, notExist("stat", key)
	}
	return certmagic.KeyInfo{Key: key}, nil
}

// List returns the whole paths of the files and directories in a directory, in order. With
// recursive it adds all below them. If the path names nothing, the error matches fs.ErrNotExist.
func (s *Storage) List(ctx context.Context, dir string, recursive bool) ([]string, error) {
	ctx, cancel := adapt.Bound(ctx)
	defer cancel()
	files, err := s.below(ctx, dir, 0)
	if err != nil {
		return nil, err
	}
	if len(files) == 0 { // a file has an empty list
		_, _, err := s.read(ctx, dir)
		return nil, err
	}
	found := map[string]bool{}
	for _, file := range files {
		name := dir
		for part := range strings.SplitSeq(file, "/") {
			name = path.Join(name, part)
			found[name] = true
			if !recursive {
				break
			}
		}
	}
	return slices.Sorted(maps.Keys(found)), nil
}

// below returns the files below a directory, relative to it. A limit of 0 means all.
func (s *Storage) below(ctx context.Context, dir string, limit int) (files []string, _ error) {
	prefix := s.dir(dir)
	// The cost of a sorted scan follows its result, and certmagic lists many small directories.
	opts := []kv.ScanOption{kv.Sorted(), kv.KeysOnly(), kv.Linearizable(), kv.Limit(limit)}
	err := adapt.Retry(ctx, func(ctx context.Context) error {
		files = nil
		for it, err := range s.node.Scan(ctx, prefix, opts...) {
			if err != nil {
				return err
			}
			files = append(files, string(it.Key[len(prefix):]))
		}
		return nil
	})
	return files, err
}
