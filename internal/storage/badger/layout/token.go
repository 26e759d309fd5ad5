package layout

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Token says where a stream of captures of one shard stands. Its owner holds what the shard held at
// the LSN at, for all keys up to and including key, and nothing after that. Only the store that
// made a token understands it, also after it was opened again.
type Token struct {
	Content    uint64 // ID of the content
	Generation uint64 // of the shard
	Above      cluster.LSN
	At         cluster.LSN
	Key        []byte // with its slot
}

const tokenHead = 4 * 8

// Encode returns the token with a checksum.
func (t Token) Encode() []byte {
	b := make([]byte, 0, tokenHead+len(t.Key)+4)
	for _, v := range [...]uint64{t.Content, t.Generation, uint64(t.Above), uint64(t.At)} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	b = append(b, t.Key...)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// maxTokenKey is how many bytes of a key go into a token. After a cut, keys that begin with these
// bytes are sent again.
const maxTokenKey = 2 << 10

// TokenKey returns the position after a key, as a token stores it.
func TokenKey(key []byte) []byte { return append([]byte(nil), key[:min(len(key), maxTokenKey)]...) }

// DecodeToken decodes a token. Its errors match storage.ErrToken.
func DecodeToken(b []byte) (Token, error) {
	n := len(b) - 4
	if n < tokenHead || n > tokenHead+maxTokenKey ||
		crc32.Checksum(b[:n], castagnoli) != binary.LittleEndian.Uint32(b[n:]) {
		return Token{}, fmt.Errorf("%w: %d bytes that no store of this kind made; begin the "+
			"shard anew",
			storage.ErrToken, len(b))
	}
	v := func(i int) uint64 { return binary.LittleEndian.Uint64(b[8*i:]) }
	key := append([]byte(nil), b[tokenHead:n]...)
	return Token{v(0), v(1), cluster.LSN(v(2)), cluster.LSN(v(3)), key}, nil
}
