//go:build heavy

package kv_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/dircopy"
)

func TestOptionsOfEncryption(t *testing.T) {
	key := bytes.Repeat([]byte("k"), 32)
	for name, o := range map[string]kv.Options{
		"short":                {EncryptionKey: key[:16]},
		"with a line end":      {EncryptionKey: append(key[:32:32], '\n')},
		"of an unset variable": {EncryptionKey: []byte("")},
		"a short old one":      {EncryptionKey: key, OldEncryptionKeys: [][]byte{key[:16]}},
		"only an old one":      {OldEncryptionKeys: [][]byte{key}},
	} {
		o.Dir = t.TempDir()
		_, err := kv.Open(t.Context(), o)
		if !errors.Is(err, kv.ErrInvalid) || strings.Contains(err.Error(), "kkkk") {
			t.Errorf("%s: %v", name, err)
		}
	}
	n, err := kv.Open(t.Context(), kv.Options{EncryptionKey: key}) // a worker may share options
	must(t, err)
	must(t, n.Close())
}

// A standalone node gets a key, and then another one. Its versions stay valid.
func TestStandaloneNodeIsEncrypted(t *testing.T) {
	ctx, dir := within(t, time.Minute), t.TempDir()
	first, second := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	name := []byte("a secret name")
	var version kv.Version
	for round, o := range []kv.Options{
		{},
		{EncryptionKey: first},
		{EncryptionKey: second, OldEncryptionKeys: [][]byte{first}},
		{EncryptionKey: second},
	} {
		o.Dir = dir
		n, err := kv.Open(ctx, o)
		must(t, err)
		condition := kv.IfAbsent()
		if round > 0 {
			condition = kv.IfVersion(version)
		}
		must(t, n.Set(ctx, name, name, condition, kv.WriteVersion(&version)))
		must(t, n.Close())
		if found, err := dircopy.Search(dir, name); err != nil || (found == nil) != (round > 0) {
			t.Errorf("round %d: the name is in %v: %v", round, found, err)
		}
	}
	for _, key := range [][]byte{nil, first} {
		_, err := kv.Open(ctx, kv.Options{Dir: dir, EncryptionKey: key})
		if !errors.Is(err, kv.ErrEncryptionKey) || !errors.Is(err, kv.ErrStorage) ||
			errors.Is(err, kv.ErrDamaged) {
			t.Errorf("with a key of %d bytes: %v", len(key), err)
		}
		t.Log(err)
	}
}
