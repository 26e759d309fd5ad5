package consensus

import "bytes"

// note stores a note that holds only in the present generation.
func (c *Coordinator) note(key string, val []byte, replaces func(old []byte) bool) {
	g := c.fsm.current()
	if c.store == nil || g.IsZero() {
		return
	}
	c.store.Note(key, append(g[:], val...), func(old []byte) bool {
		old, ours := bytes.CutPrefix(old, g[:])
		return !ours || replaces(old)
	})
}

// noted returns a note of the present generation, or nil.
func (c *Coordinator) noted(key string) []byte {
	g := c.fsm.current()
	if val, ours := bytes.CutPrefix(c.store.Value([]byte(key)), g[:]); ours {
		return val
	}
	return nil
}
