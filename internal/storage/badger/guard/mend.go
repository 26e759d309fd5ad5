package guard

import (
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4/pb"
)

// A store cannot do without a bad block, because nobody knows which keys it had: their older values
// would come back. But if just one bit has flipped, the block's CRC-32C says which. That of a block
// of 4 KiB tells one flipped bit from two, and takes random damage for one bit once in 130,000
// cases. The checksums of the entries remain for those.

// RecountFile is an empty file that a correction leaves beside the table. A write may have missed
// its key while the bit was flipped, so the counts of the database may be wrong.
const RecountFile = "RECOUNT"

const (
	// maxFlips is how many parts of one table are mended.
	maxFlips = 16
	// trailerSize covers what follows the bytes of a checksum: lengths, the checksum and an IV.
	trailerSize = 32
)

// mend corrects the flipped bits of a table. It changes the file only if the table is then sound.
func mend(path string, dk *pb.DataKey) bool {
	table, err := os.ReadFile(path)
	if err != nil {
		return false
	}
	var changed []int
	for {
		_, err := verifyBlocks(table, dk, Keys{})
		if err == nil {
			return os.WriteFile(filepath.Join(filepath.Dir(path), RecountFile), nil, 0o600) == nil &&
				writeBytes(path, table, changed) == nil
		}
		part, ok := errors.AsType[*badPart](err)
		if !ok || len(changed) == maxFlips {
			return false
		}
		at, ok := part.flipBack(table)
		if !ok {
			return false
		}
		changed = append(changed, at)
	}
}

// flipBack flips the one bit that makes the part sound, and returns the offset of its byte.
func (p *badPart) flipBack(table []byte) (at int, ok bool) {
	try := func(bit int) bool {
		at = bit / 8
		table[at] ^= 1 << (bit % 8)
		if ok = p.read(table).sound(); !ok {
			table[at] ^= 1 << (bit % 8)
		}
		return ok
	}
	// A CRC is linear. So a flipped bit changes it by a value that depends only on the bit's
	// distance from the end. A flipped bit of encrypted bytes flips the same bit of the plain ones.
	s := p.read(table)
	syndrome, effect := s.syndrome(), uint32(1)
	for bit := 8*len(s.data) - 1; bit >= 0; bit-- {
		if effect = effect>>1 ^ effect&1*crc32.Castagnoli; effect == syndrome && try(8*s.at+bit) {
			return at, true
		}
	}
	for bit := 8 * max(0, p.end-trailerSize); bit < 8*p.end; bit++ {
		if try(bit) {
			return at, true
		}
	}
	return 0, false
}

// writeBytes writes in place, so that a database which has the table mapped sees the change.
func writeBytes(path string, table []byte, offsets []int) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	for _, at := range offsets {
		if _, err := f.WriteAt(table[at:at+1], int64(at)); err != nil {
			return errors.Join(err, f.Close())
		}
	}
	return errors.Join(f.Sync(), f.Close())
}
