package guard

import (
	"bytes"
	"errors"
	"testing"

	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// One flipped bit is found and corrected wherever it is. Two in one byte are only found.
func TestFlippedBitsInATable(t *testing.T) {
	for _, dk := range []*pb.DataKey{nil, {KeyId: dataKeyID, Data: make([]byte, 32)}} {
		b := table.NewTableBuilder(table.Options{BlockSize: 128, TableSize: 1 << 20, DataKey: dk})
		defer b.Close()
		for i := range byte(8) {
			b.Add(y.KeyWithTs([]byte{'k', i}, 9), y.ValueStruct{Value: []byte("value")}, 0)
		}
		sound := b.Finish()
		for at := range sound {
			for _, flips := range []byte{1 << (at % 8), 0x21} {
				data := bytes.Clone(sound)
				data[at] ^= flips
				_, err := verifyBlocks(data, dk, Keys{})
				part, ok := errors.AsType[*badPart](err)
				if !ok {
					t.Fatalf("byte %d ^ %#x: got %v", at, flips, err)
				}
				_, mended := part.flipBack(data)
				if mended != (flips != 0x21) || mended != bytes.Equal(data, sound) {
					t.Fatalf("byte %d ^ %#x: wrong outcome %v", at, flips, mended)
				}
			}
		}
	}
}
