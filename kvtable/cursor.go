package kvtable

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file encrypts the cursor of a page that ends at a record which a filter has refused. The
// client may have no right to know that record's key.

const (
	encrypted   = "~" // begins such a cursor; it is safe in a URL, and no letter of base64
	cursorBlock = 64  // a cursor is padded to a multiple of this, to hide the length of the key
)

func encryptCursor(r kv.Reader, l tableformat.Layout, cursor string) (string, error) {
	aead, err := cursorCipher(r, l)
	if err != nil {
		return "", err
	}
	cursor += strings.Repeat(" ", cursorBlock-len(cursor)%cursorBlock)
	sealed := aead.Seal(nil, nil, []byte(cursor), nil)
	return encrypted + base64.RawURLEncoding.EncodeToString(sealed), nil
}

// decryptCursor returns any other cursor as it is.
func decryptCursor(r kv.Reader, l tableformat.Layout, cursor string) (string, error) {
	text, isEncrypted := strings.CutPrefix(cursor, encrypted)
	if !isEncrypted || len(text) > 2*maxCursor { // Query.span refuses that
		return cursor, nil
	}
	sealed, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return "", errCursor
	}
	aead, err := cursorCipher(r, l)
	if err != nil {
		return "", err
	}
	plain, err := aead.Open(nil, nil, sealed, nil)
	if err != nil {
		return "", errCursor
	}
	return strings.TrimRight(string(plain), " "), nil
}

func cursorCipher(r kv.Reader, l tableformat.Layout) (cipher.AEAD, error) {
	secret, err := readSecret(r, l)
	if err != nil {
		return nil, err
	}
	key := sha256.Sum256(secret)
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// readSecret makes the secret if Prepare has not, because a plain table works without that.
func readSecret(r kv.Reader, l tableformat.Layout) (secret []byte, _ error) {
	it, err := lookUp(peek(r), l.CursorSecret())
	if err != nil || it.Exists() {
		return it.Value, err
	}
	n := doorOf(r).Node()
	if n == nil {
		return nil, fmt.Errorf("%w: the cursors of table %q wait for Prepare", ErrBuilding, l.Name())
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkWait)
	defer cancel()
	err = n.Transact(ctx, func(tx *kv.Tx) (err error) {
		secret, err = makeSecret(tx, l)
		return err
	})
	return secret, err
}

// makeSecret returns the secret, which it stores if there is none. Queries need that in a full
// store too.
func makeSecret(tx *kv.Tx, l tableformat.Layout) ([]byte, error) {
	it, err := lookUp(tx, l.CursorSecret())
	if err != nil || it.Exists() {
		return it.Value, err
	}
	secret := []byte(rand.Text())
	tx.Set(l.CursorSecret(), secret, kv.Reserved())
	return secret, nil
}
