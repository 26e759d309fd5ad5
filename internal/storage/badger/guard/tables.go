package guard

import (
	"context"
	"crypto/aes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"math"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"github.com/dgraph-io/ristretto/v2"

	"github.com/hessonite/kv/internal/storage/badger/diskerr"
)

// verifyWorkers is how many tables are read at the same time.
const verifyWorkers = 2

// VerifyTables reads every table and checks all its checksums. It returns the highest version in
// them. dk is the database's data key, or nil.
func VerifyTables(
	ctx context.Context, dir string, tables map[uint64]badger.TableManifest, dk *pb.DataKey,
) (highest uint64, err error) {
	ids := slices.Sorted(maps.Keys(tables))
	var next atomic.Int64
	var errs [verifyWorkers]error
	var highs [verifyWorkers]uint64
	var wg sync.WaitGroup
	for w := range errs {
		wg.Go(func() {
			for {
				i := int(next.Add(1)) - 1
				if i >= len(ids) {
					return
				}
				if errs[w] = ctx.Err(); errs[w] == nil {
					high := uint64(0)
					high, errs[w] = verifyTable(table.NewFilename(ids[i], dir), ids[i],
						tables[ids[i]], dk)
					highs[w] = max(highs[w], high)
				}
				if errs[w] != nil {
					next.Store(int64(len(ids))) // the others need not go on
					return
				}
			}
		})
	}
	wg.Wait()
	return slices.Max(highs[:]), errors.Join(errs[:]...)
}

func verifyTable(
	path string, id uint64, m badger.TableManifest, dk *pb.DataKey,
) (highest uint64, err error) {
	if m.KeyID != dk.GetKeyId() {
		return 0, diskerr.Damaged("table %s has key %d, not %d", path, m.KeyID, dk.GetKeyId())
	}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, diskerr.Damaged("table %s is missing", path)
	}
	if err != nil {
		return 0, fmt.Errorf("read a table: %w", diskerr.Explain(path, err))
	}
	index, err := verifyFooter(data)
	if err == nil && dk != nil {
		index, err = decryptIndex(index, dk)
	}
	if err == nil {
		err = verifyBlocks(data, index, id, m, dk)
	}
	if err != nil {
		return 0, diskerr.Damaged("table %s: %w", path, err)
	}
	return fb.GetRootAsTableIndex(index, 0).MaxVersion(), nil
}

// decryptIndex decrypts the index of a table, which ends with its IV.
func decryptIndex(index []byte, dk *pb.DataKey) ([]byte, error) {
	n := len(index) - aes.BlockSize
	if n <= 0 {
		return nil, errors.New("the index is too short")
	}
	return y.XORBlockAllocate(index[:n], dk.Data, index[n:])
}

// verifyBlocks checks the blocks of a table whose footer is sound. On a bad block, Badger returns
// an error or panics. On an index without blocks, it ends the process.
func verifyBlocks(
	data, index []byte, id uint64, m badger.TableManifest, dk *pb.DataKey,
) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("a block does not decode: %v", r)
		}
	}()
	if fb.GetRootAsTableIndex(index, 0).OffsetsLength() == 0 {
		return errors.New("the index names no blocks")
	}
	o := &table.Options{ChkMode: options.NoVerification, Compression: m.Compression, DataKey: dk}
	if dk != nil { // Badger looks for the index in a cache, and else decrypts it for each block
		o.IndexCache, err = ristretto.NewCache(&ristretto.Config[uint64, *fb.TableIndex]{
			NumCounters: 16, MaxCost: math.MaxInt32, BufferItems: 64,
		})
		if err != nil {
			return err
		}
		defer o.IndexCache.Close()
		o.IndexCache.Set(id, fb.GetRootAsTableIndex(index, 0), 1)
		o.IndexCache.Wait()
	}
	t, err := table.OpenInMemoryTable(data, id, o)
	if err != nil {
		return err
	}
	return t.VerifyChecksum()
}

// verifyFooter checks the end of a table, which Badger reads without a check, and returns the
// index. From the back, a table has the length of a checksum, the checksum (a protocol buffer: 1 is
// the algorithm, 2 the sum), the length of the index, and the index.
func verifyFooter(data []byte) (index []byte, err error) {
	cut := func() []byte { // takes a length from the end of data, and then as many bytes
		if len(data) < 4 {
			return nil
		}
		n, rest := binary.BigEndian.Uint32(data[len(data)-4:]), data[:len(data)-4]
		if uint64(n) > uint64(len(rest)) {
			return nil
		}
		data = rest[:len(rest)-int(n)]
		return rest[len(rest)-int(n):]
	}
	sum, err := decodeChecksum(cut())
	if err != nil {
		return nil, err
	}
	if index = cut(); len(index) == 0 || uint64(crc32.Checksum(index, castagnoli)) != sum {
		return nil, errors.New("the index is damaged, or the file was cut short")
	}
	return index, nil
}
