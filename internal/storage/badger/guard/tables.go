package guard

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"

	"github.com/hessonite/kv/internal/storage/badger/diskerr"
)

// verifyWorkers is how many tables are read at the same time.
const verifyWorkers = 2

// VerifyHeaders checks that no file claims to be encrypted. Badger refuses such a file, but leaves
// goroutines behind when it does.
func VerifyHeaders(dir string) error {
	list, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, f := range list {
		ext, path := filepath.Ext(f.Name()), filepath.Join(dir, f.Name())
		isLog := ext == ".mem" || ext == ".vlog"
		if !isLog && f.Name() != badger.KeyRegistryFileName {
			continue
		}
		// A log begins with the number of its key. The registry of keys has 16 random bytes, a
		// greeting, and then the keys.
		head, err := readHead(path, 32)
		switch {
		case err != nil:
			return err
		case isLog && len(head) >= 8 && binary.BigEndian.Uint64(head) != 0,
			!isLog && string(head[min(len(head), 16):]) != "Hello Badger":
			return diskerr.Damaged("%s has a wrong header", path)
		}
	}
	return nil
}

func readHead(path string, size int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, size))
}

// VerifyTables reads every table and checks all its checksums. It returns the highest version in
// them.
func VerifyTables(
	ctx context.Context, dir string, tables map[uint64]badger.TableManifest,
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
						tables[ids[i]])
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

func verifyTable(path string, id uint64, m badger.TableManifest) (highest uint64, err error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, diskerr.Damaged("table %s is missing", path)
	}
	if err != nil {
		return 0, fmt.Errorf("read a table: %w", diskerr.Explain(path, err))
	}
	index, err := verifyFooter(data)
	if err == nil {
		err = verifyBlocks(data, index, id, m)
	}
	if err != nil {
		return 0, diskerr.Damaged("table %s: %w", path, err)
	}
	return fb.GetRootAsTableIndex(index, 0).MaxVersion(), nil
}

// verifyBlocks checks the blocks of a table whose footer is sound. On a bad block, Badger returns
// an error or panics. On an index without blocks, it ends the process.
func verifyBlocks(data, index []byte, id uint64, m badger.TableManifest) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("a block does not decode: %v", r)
		}
	}()
	if fb.GetRootAsTableIndex(index, 0).OffsetsLength() == 0 {
		return errors.New("the index names no blocks")
	}
	t, err := table.OpenInMemoryTable(data, id, &table.Options{
		ChkMode: options.NoVerification, Compression: m.Compression,
	})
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
