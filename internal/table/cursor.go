package table

import (
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/hessonite/kv"
)

// A cursor is the rank of the last record of a page, in base64. A tilde and a checksum follow, which
// also covers the name of the order. The checksum finds slips, and is no secret: whatever a cursor
// says, it leads to no record beyond what the query selects. Some cursors of v0.9 have no checksum.

var errCursor = fmt.Errorf("%w: Query.After is not the Next of a page in this order; begin again "+
	"with an empty After", kv.ErrInvalid)

// maxCursor is the length of the longest Next: a key, an ID, a hash tag's escapes, and a checksum.
const maxCursor = 5*MaxKeySize + 32

// EncodeCursor returns a cursor without a checksum.
func EncodeCursor(rank string) string { return base64.RawURLEncoding.EncodeToString([]byte(rank)) }

// NextCursor returns the Next of a page.
func NextCursor(rank, order string) string { return withChecksum(EncodeCursor(rank), order) }

func withChecksum(cursor, order string) string {
	return fmt.Sprintf("%s~%08x", cursor, crc32.ChecksumIEEE([]byte(order+" "+cursor)))
}

// CheckCursor refuses a cursor whose checksum is not that of an order.
func CheckCursor(cursor, order string) error {
	text, _, hasChecksum := strings.Cut(cursor, "~")
	if hasChecksum && cursor != withChecksum(text, order) {
		return errCursor
	}
	return nil
}

// Start returns the rank behind which the result of a query begins, or "", and how many records it
// then skips. It does not check the cursor's order.
func (q Query) Start() (after string, skip int, _ error) {
	switch {
	case len(q.After) > maxCursor:
		return "", 0, fmt.Errorf("%w: Query.After has more than %d bytes",
			kv.ErrTooLarge, maxCursor)
	case q.Limit < 0 || q.Skip < 0:
		return "", 0, fmt.Errorf("%w: Query.Limit or Query.Skip is negative", kv.ErrInvalid)
	case q.After == "":
		return "", min(q.Skip, MaxSkip), nil
	}
	text, _, _ := strings.Cut(q.After, "~")
	rank, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || !strings.Contains(string(rank), "#") { // every rank has the parts of an ID
		return "", 0, errCursor
	}
	return string(rank), 0, nil
}
