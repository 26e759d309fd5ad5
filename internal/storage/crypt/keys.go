package crypt

import (
	"fmt"

	"github.com/hessonite/kv/internal/storage"
)

// Keys are the keys with which a directory may be encrypted. The first is the one that it is to
// have. Without any, it is not encrypted.
type Keys []*Key

// NewKeys calls New for each secret that is not nil.
func NewKeys(secrets ...[]byte) (keys Keys, err error) {
	for _, secret := range secrets {
		k, err := New(secret)
		if err != nil {
			return nil, fmt.Errorf("an encryption key: %w", err)
		}
		if k != nil {
			keys = append(keys, k)
		}
	}
	return keys, nil
}

// Wanted returns the first key, or nil.
func (keys Keys) Wanted() *Key {
	if len(keys) == 0 {
		return nil
	}
	return keys[0]
}

// Find returns the key of a directory that names this ID, or nil for "". Its error matches
// storage.ErrKey.
func (keys Keys) Find(dir, id string) (*Key, error) {
	if id == "" {
		return nil, nil
	}
	var given []string
	for _, k := range keys {
		given = append(given, k.ID())
		if k.ID() == id {
			return k, nil
		}
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%w: %s is encrypted, and no key was given; give the key with "+
			"the ID %.16q", storage.ErrKey, dir, id)
	}
	return nil, fmt.Errorf("%w: %s needs the key with the ID %.16q, and got %q; to change the "+
		"key, give the former one in OldEncryptionKeys", storage.ErrKey, dir, id, given)
}
