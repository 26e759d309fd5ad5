package txn

import "bytes"

// DryRun calls f, and takes back the writes and guards that f has added to the run. It reports
// whether those writes would have changed the value or the expiry of any key. The run depends on
// what f has read, and on the keys that it has written. After an error it must not commit.
func (tx *Tx) DryRun(f func() error) (differs bool, _ error) {
	kept := len(tx.writes.ops)
	size := tx.writes.size
	guards := len(tx.guards)
	if err := f(); err != nil {
		return false, err
	}
	if err := tx.enter(); err != nil {
		return false, err
	}
	defer tx.leave()
	differs, err := tx.differsSince(kept)
	if err != nil {
		return false, tx.Spoil(err)
	}
	tx.truncateWrites(kept)
	tx.writes.size = size
	tx.guards = tx.guards[:guards]
	return differs, nil
}

// differsSince reports whether the operations after the first n change what any key holds.
func (tx *Tx) differsSince(n int) (bool, error) {
	var keys [][]byte
	for _, op := range tx.writes.ops[n:] {
		keys = append(keys, op.Key)
	}
	stored, _, err := tx.get(keys, true)
	if err != nil {
		return false, err
	}
	for i, key := range keys {
		before, err := tx.upTo(n, key, stored[i])
		if err != nil {
			return false, err
		}
		after, err := tx.upTo(len(tx.writes.ops), key, stored[i])
		if err != nil {
			return false, err
		}
		if before.Version.IsZero() != after.Version.IsZero() ||
			before.ExpiresAt != after.ExpiresAt || !bytes.Equal(before.Value, after.Value) {
			return true, nil
		}
	}
	return false, nil
}

// truncateWrites removes the operations after the first n, and undoes indexWrites for them.
func (m *memory) truncateWrites(n int) {
	m.indexWrites()
	w := &m.writes
	for i := len(w.ops) - 1; i >= n; i-- {
		k := m.keys.find(w.ops[i].Key)
		k.last = w.earlier[i]
		k.replaced = false
		for link := k.last; link != noOp && !k.replaced; link = w.earlier[link-1] {
			k.replaced = resets(&w.ops[link-1])
		}
	}
	clear(w.ops[n:])
	w.ops = w.ops[:n]
	w.earlier = w.earlier[:n]
}
