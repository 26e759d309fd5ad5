package badger

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
)

// A log entry that empties a shard deletes no key. Its transaction notes the sequence number before
// its own, and versions of the shard's keys up to that number no longer count. They are leftovers,
// which are deleted when there is time. Until then, whatever reads keys of data has to leave them
// out: with find, iterate or leftOver.

// emptiedKey holds the shards that may have leftovers, each with its sequence number. It is missing
// until a shard is emptied.
var emptiedKey = []byte("\xffemptied")

// emptying says that a shard was emptied by the transaction after seq. It never changes.
type emptying struct {
	seq    uint64
	before *emptying // for those who read at seq or below
}

// emptiedUpTo returns the highest version that is a leftover for a transaction, or 0.
func (c *content) emptiedUpTo(txn *badger.Txn, s cluster.Shard) uint64 {
	for m := c.emptied[s].Load(); m != nil; m = m.before {
		if m.seq < txn.ReadTs() {
			return m.seq
		}
	}
	return 0
}

// leftOver reports whether an item is a leftover for the transaction that has read it.
func (c *content) leftOver(txn *badger.Txn, it *badger.Item) bool {
	key := it.Key()
	if key[0] == metaPrefix || len(key) < slotSize {
		return false
	}
	upTo := c.emptiedUpTo(txn, slotOf(key).Shard())
	return upTo != 0 && it.Version() <= upTo
}

// find is txn.Get without leftovers.
func (c *content) find(txn *badger.Txn, key []byte) (*badger.Item, error) {
	it, err := txn.Get(key)
	if err == nil && c.leftOver(txn, it) {
		return nil, badger.ErrKeyNotFound
	}
	return it, err
}

// iterate returns an iterator for the keys of one shard, without leftovers. Beyond the shard it may
// leave out any key.
func (c *content) iterate(
	txn *badger.Txn, s cluster.Shard, o badger.IteratorOptions,
) *badger.Iterator {
	o.SinceTs = c.emptiedUpTo(txn, s)
	return txn.NewIterator(o)
}

// empty adds a change that empties its shard. The batch must have no other change of that shard.
func (b *batch) empty(ch *change) error {
	c, s := b.c, slotOf(ch.key).Shard()
	sh, sd := &c.fig.shards[s], b.d.shard(s)
	generation := sh.generation + 1
	sd.emptied, sd.horizon, sd.generation = true, &ch.lsn, &generation
	b.horizons = true
	if sh.entries+sh.tombs > 0 {
		b.changeLeftovers()[s] = c.seq
		c.cache.InvalidateAll(c.seq + 1)
		c.dead.Add(sh.live)
		c.touched = nil // a value that was read for its renewal must be looked up again
	}
	if ch.meta&flagTombstone != 0 {
		return nil
	}
	ch.prev = entryState{kind: kindNone}
	return b.put(ch, false)
}

// voided maps shards to the highest version that does not count there.
type voided map[cluster.Shard]uint64

// changeLeftovers returns what the batch will write to emptiedKey when the base moves.
func (b *batch) changeLeftovers() voided {
	if b.leftovers == nil {
		b.leftovers = voided{}
		maps.Copy(b.leftovers, b.c.leftovers)
	}
	return b.leftovers
}

// noteEmptied adds what the database has to know about signs and emptied shards.
func (b *batch) noteEmptied() error {
	if !b.c.signed && b.bringsSigns() {
		if err := b.raiseFormat(); err != nil {
			return err
		}
	}
	if b.leftovers == nil {
		return nil
	}
	return b.set(emptiedKey, b.leftovers.encode())
}

// setLeftovers takes over a committed value of emptiedKey, before readers see its transaction.
func (c *content) setLeftovers(l voided) {
	c.leftovers = l
	for s, seq := range l {
		if last := c.emptied[s].Load(); last == nil || last.seq < seq {
			c.emptied[s].Store(&emptying{seq, last})
		}
	}
}

func (c *content) loadLeftovers(txn *badger.Txn) error {
	if _, err := txn.Get(emptiedKey); errors.Is(err, badger.ErrKeyNotFound) {
		return nil
	}
	return get(txn, emptiedKey, func(v []byte) error {
		l, err := decodeLeftovers(v)
		if err == nil {
			c.setLeftovers(l)
		}
		return err
	})
}

func (l voided) encode() []byte {
	b := binary.AppendUvarint([]byte{metaFormat}, uint64(len(l)))
	for _, s := range slices.Sorted(maps.Keys(l)) {
		b = binary.AppendUvarint(append(b, byte(s)), l[s])
	}
	return b
}

func decodeLeftovers(b []byte) (voided, error) {
	d := fields{b: b}
	d.format()
	l := voided{}
	for n := d.uint(); n > 0 && d.err == nil; n-- {
		s, seq := cluster.Shard(d.byte()), d.uint()
		if seq == 0 || l[s] != 0 {
			d.fail("shard %d up to version %d", s, seq)
		}
		l[s] = seq
	}
	return l, d.end("emptied shards")
}
