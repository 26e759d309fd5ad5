package kvtable

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/tableformat"
)

// A cursor is the rank of the last record of a page, in base64. Pages of v0.7 may end at a record
// that a filter has refused. Their cursors are then encrypted, and may say how many records are
// yet to be skipped. They are still read, because hosts of v0.7 may serve the same clients.

var errCursor = fmt.Errorf("%w: Query.After is not the Next of a page", kv.ErrInvalid)

// maxCursor is the length of the longest Next: a key, an ID, a hash tag's escapes, and a number.
const maxCursor = 5*MaxKeySize + 32

// encrypted begins such a cursor. It is no letter of base64.
const encrypted = "~"

func encodeCursor(rank string) string { return base64.RawURLEncoding.EncodeToString([]byte(rank)) }

// start returns the rank behind which the result of a query begins, or "", and how many records it
// then skips. The cursor must not be encrypted.
func (q Query) start() (after string, skip int, _ error) {
	switch {
	case len(q.After) > maxCursor:
		return "", 0, fmt.Errorf("%w: Query.After has more than %d bytes", kv.ErrTooLarge, maxCursor)
	case q.Limit < 0 || q.Skip < 0:
		return "", 0, fmt.Errorf("%w: Query.Limit or Query.Skip is negative", kv.ErrInvalid)
	case q.After == "":
		return "", min(q.Skip, maxSkip), nil
	}
	text, number, skips := strings.Cut(q.After, ".")
	rank, err := base64.RawURLEncoding.DecodeString(text)
	if err == nil && skips {
		skip, err = strconv.Atoi(number)
	}
	if err != nil || len(rank) == 0 || skip < 0 || skip > maxSkip {
		return "", 0, errCursor
	}
	return string(rank), skip, nil
}

// decryptCursor returns any other cursor as it is.
func decryptCursor(r kv.Reader, l tableformat.Layout, cursor string) (string, error) {
	text, isEncrypted := strings.CutPrefix(cursor, encrypted)
	if !isEncrypted || len(text) > 2*maxCursor { // Query.start refuses that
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
	secret, err := lookUp(peek(r), l.CursorSecret())
	if err != nil {
		return nil, err
	} else if !secret.Exists() { // v0.7 stores it before it makes such a cursor
		return nil, errCursor
	}
	key := sha256.Sum256(secret.Value)
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
