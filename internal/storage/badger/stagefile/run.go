package stagefile

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
)

// firstTableMemory is the memory with which a table begins. It grows as needed.
const firstTableMemory = 128 << 10

// run writes rising keys into one table after the other, and their long values into one value log
// after the other. It goes on from a complete shard to the next one, so small shards share files.
// One goroutine at a time uses it.
type run struct {
	b     *Builder
	shard cluster.Shard // the shard that it has reached

	table     *table.Builder // nil: no table is being filled
	tableFile *file
	tableSize int64
	log       *vlog.Writer // nil: no log is being written
	logFile   *file

	scratch [16 << 10]byte // holds the encoding of any record that is not very long
	key     []byte         // with its version
	encoded []byte         // a finished table
}

// moveTo lets the run go on with a higher shard. The caller holds the builder's lock.
func (r *run) moveTo(shard cluster.Shard) {
	r.shard = shard
	if r.table != nil {
		r.tableFile.last = shard
	}
	if r.log != nil {
		r.logFile.last = shard
	}
}

// add adds an entry as the database is to hold it. It keeps neither the key nor the value.
func (r *run) add(key []byte, version uint64, meta byte, value []byte) (err error) {
	r.key = binary.BigEndian.AppendUint64(append(r.key[:0], key...), math.MaxUint64-version)
	v := y.ValueStruct{UserMeta: meta, Value: value}
	if int64(len(value)) >= r.b.o.Database.ValueThreshold {
		v.ExpiresAt = layout.Label(key, meta, value)
		if v, err = r.addToLog(r.key, v); err != nil {
			return err
		}
	}
	return r.addToTable(r.key, v)
}

// addToLog takes a key with its version, and returns what the table gets in place of v.
func (r *run) addToLog(key []byte, v y.ValueStruct) (_ y.ValueStruct, err error) {
	o := &r.b.o
	if r.log == nil {
		r.logFile = r.b.newFile(&r.b.logs, r.shard)
		if r.log, err = vlog.Create(o.FS, o.Database.Dir, r.logFile.id, o.DataKey); err != nil {
			return v, err
		}
	}
	if v, err = r.log.Append(key, v); err != nil || r.log.Size() <= o.Database.ValueLogFileSize {
		return v, err
	}
	return v, r.finishLog()
}

// addToTable takes a key with its version.
func (r *run) addToTable(key []byte, v y.ValueStruct) error {
	if r.table == nil {
		r.table = table.NewTableBuilder(r.b.tableOptions())
		r.tableFile = r.b.newFile(&r.b.tables, r.shard)
		r.tableSize = 0
	}
	r.table.Add(key, v, vlog.PointedSize(v))
	r.tableSize += tableCost(key, v)
	if r.tableSize < r.b.o.Database.BaseTableSize {
		return nil
	}
	return r.finishTable()
}

// tableCost returns the most bytes that an entry takes in a table. Its key may also be in the
// index.
func tableCost(key []byte, v y.ValueStruct) int64 { return int64(2*len(key) + len(v.Value) + 48) }

func (b *Builder) tableOptions() table.Options {
	return table.Options{
		TableSize:          firstTableMemory / 2, // Badger allocates twice this
		BlockSize:          b.o.Database.BlockSize,
		BloomFalsePositive: b.o.Database.BloomFalsePositive,
		DataKey:            b.o.DataKey,
		AllocPool:          b.pool,
	}
}

// finish writes and flushes the files that the run has begun. Whatever fails, it holds none
// afterwards.
func (r *run) finish() error {
	defer r.abandon()
	if err := r.finishTable(); err != nil {
		return err
	}
	return r.finishLog()
}

func (r *run) finishTable() error {
	if r.table == nil {
		return nil
	}
	done := r.table.Done()
	r.encoded = slices.Grow(r.encoded[:0], done.Size)[:done.Size]
	done.Copy(r.encoded)
	r.table.Close()
	r.table = nil
	defer r.b.closed(r.tableFile)
	return r.b.writeFile(r.b.tablePath(r.tableFile), r.encoded)
}

func (r *run) finishLog() error {
	if r.log == nil {
		return nil
	}
	log := r.log
	r.log = nil
	defer r.b.closed(r.logFile)
	return log.Finish()
}

// abandon gives up the files that the run has begun.
func (r *run) abandon() {
	if r.table != nil {
		r.table.Done() // this ends the goroutines that encrypt
		r.table.Close()
		r.table = nil
	}
	if r.log != nil {
		r.log.Abandon()
		r.log = nil
	}
}
