package crypt

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
)

const (
	// KeySize is the length of a key.
	KeySize = 32
	// Overhead is what Seal adds: a nonce of 12 bytes before the data, and a tag of 16 after it.
	Overhead = 12 + 16
)

// Key is a secret. It is safe for concurrent use. A nil *Key stands for no encryption, so callers
// need no second path: its methods leave data as it is.
type Key struct {
	secret []byte
	aead   cipher.AEAD
}

// New returns the key for a user's secret, or nil for nil. It keeps no reference to the secret.
func New(secret []byte) (*Key, error) {
	switch {
	case secret == nil:
		return nil, nil
	case len(secret) != KeySize:
		return nil, fmt.Errorf("it has %d bytes, and must have %d", len(secret), KeySize)
	}
	return derive(secret, "hessonite 1"), nil
}

func derive(secret []byte, use string) *Key {
	k := &Key{secret: must(hkdf.Key(sha256.New, secret, nil, use, KeySize))}
	k.aead = must(cipher.NewGCMWithRandomNonce(must(aes.NewCipher(k.secret))))
	return k
}

// must is for calls that fail only for a wrong length.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// For returns the key for one use. It may seal up to 2^32 times.
func (k *Key) For(use string) *Key {
	if k == nil {
		return nil
	}
	return derive(k.secret, use)
}

// Bytes returns the secret, for a library that encrypts by itself.
func (k *Key) Bytes() []byte {
	if k == nil {
		return nil
	}
	return k.secret
}

// ID returns a name for the key that may be stored and shown. That of nil is "".
func (k *Key) ID() string {
	if k == nil {
		return ""
	}
	return hex.EncodeToString(k.For("id").secret[:8])
}

// Overhead returns how many bytes Seal adds.
func (k *Key) Overhead() int {
	if k == nil {
		return 0
	}
	return Overhead
}

// Seal appends the encrypted data to dst, which must not overlap with the others. Open succeeds
// only with the same place, which is not stored.
func (k *Key) Seal(dst, data, place []byte) []byte {
	if k == nil {
		return append(dst, data...)
	}
	return k.aead.Seal(dst, nil, data, place)
}

// ErrForged says that data was changed, or was sealed with another key or for another place.
var ErrForged = errors.New("it fails authentication")

// Open returns the data that Seal has encrypted. It overwrites sealed.
func (k *Key) Open(sealed, place []byte) ([]byte, error) {
	if k == nil {
		return sealed, nil
	}
	data, err := k.aead.Open(sealed[:0], nil, sealed, place)
	if err != nil {
		return nil, ErrForged
	}
	return data, nil
}
