package badger

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
)

// A badger.Txn writes its entries in the order of a map, so each search of the memtable misses the
// processor's cache. A large batch therefore sorts its entries, and hands them to Badger's loader.
// It marks them as a Txn would, so that after a crash Badger still keeps all of them or none.

// sortFrom is the number of changes from which sorting gains more than a loader costs.
const sortFrom = 512

// Badger's own flags of an entry, and the key of the entry that ends a transaction. They are a part
// of the format of its write-ahead log.
const (
	badgerDeletes = 1 << 0
	badgerInTxn   = 1 << 6
	badgerEndsTxn = 1 << 7
	badgerTxnKey  = "!badger!txn"
)

// sortedWrites holds the writes of one transaction. Lookups in that transaction do not see them.
type sortedWrites struct{ list []sortedWrite }

type sortedWrite struct {
	key, value []byte
	label      uint64
	meta       [1]byte
	userMeta   [1]byte
}

func newSortedWrites(changes int) *sortedWrites {
	const ownKeys = 16
	return &sortedWrites{list: make([]sortedWrite, 0, changes+ownKeys)}
}

func (s *sortedWrites) set(e *badger.Entry) {
	s.list = append(s.list, sortedWrite{key: e.Key, value: e.Value, label: e.ExpiresAt,
		meta: [1]byte{badgerInTxn}, userMeta: [1]byte{e.UserMeta}})
}

func (s *sortedWrites) delete(key []byte) {
	s.list = append(s.list, sortedWrite{key: key, meta: [1]byte{badgerInTxn | badgerDeletes}})
}

// commit writes all entries as one transaction with a version, and forgets them. size is what
// batch has counted for them.
func (s *sortedWrites) commit(db *badger.DB, version uint64, size int64) error {
	writes := s.list
	s.list = s.list[:0]
	end := sortedWrite{key: []byte(badgerTxnKey), value: strconv.AppendUint(nil, version, 10),
		meta: [1]byte{badgerEndsTxn}}
	// The loader would split a larger transaction, and its parts might go into different logs.
	count := int64(len(writes)) + 1
	size += int64(len(end.value))
	if count >= db.MaxBatchCount() || size >= db.MaxBatchSize() {
		return badger.ErrTxnTooBig
	}
	writes = append(writes, end)
	order := make([]int, len(writes)) // cheaper to move than the writes
	for i := range order {
		order[i] = i
	}
	// Of two writes of a key, the later one counts. The end stays last.
	slices.SortFunc(order[:len(order)-1], func(a, b int) int {
		return cmp.Or(bytes.Compare(writes[a].key, writes[b].key), a-b)
	})

	loader := db.NewKVLoader(1)
	kv := pb.KV{Version: version}
	for _, i := range order {
		w := &writes[i]
		kv.Key, kv.Value, kv.ExpiresAt = w.key, w.value, w.label
		kv.Meta, kv.UserMeta = w.meta[:], w.userMeta[:]
		if err := loader.Set(&kv); err != nil {
			return err
		}
	}
	return loader.Finish()
}
