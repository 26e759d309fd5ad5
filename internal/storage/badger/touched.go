package badger

import "hash/maphash"

// touched notes which keys the writer has changed since the note began. It may also name a few keys
// that have not changed: keys share its bits.
type touched struct {
	seed maphash.Seed
	adds int
	bits [1 << 14]uint64 // 128 KiB; 200,000 changed keys share them with every sixth other key
}

func (t *touched) place(key []byte) (word int, bit uint64) {
	h := maphash.Bytes(t.seed, key)
	return int(h >> 6 % uint64(len(t.bits))), 1 << (h & 63)
}

func (t *touched) add(key []byte) {
	word, bit := t.place(key)
	t.bits[word] |= bit
	t.adds++
}

func (t *touched) has(key []byte) bool {
	word, bit := t.place(key)
	return t.bits[word]&bit != 0
}

// watchWrites notes from now on which keys change. A read that begins later sees all earlier
// changes. The writer calls it.
func (c *content) watchWrites() {
	c.touched = nil
	if c.readSeq.Load() == c.seq { // otherwise readers do not see the last changes yet
		c.touched = &touched{seed: maphash.MakeSeed()}
	}
}

// mayHaveChanged reports whether the key may have changed since watchWrites was called.
func (c *content) mayHaveChanged(key []byte) bool { return c.touched == nil || c.touched.has(key) }

// noteWrite notes that a key changes.
func (c *content) noteWrite(key []byte) {
	c.findings.removeKey(key)
	if c.touched != nil {
		c.touched.add(key)
	}
}
