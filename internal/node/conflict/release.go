package conflict

// Release lets writes go on after a cut whose holder has captured the store itself. It fails if a
// write has broken the cut. The run stays, without entries. The channel is closed when it ends.
func (t *Table) Release(r *Run) (ended <-chan struct{}, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.broken || r.mode != Cut || len(r.entries) != 1 || r.entries[0].read != nil {
		return nil, ErrBroken
	}
	r.mode = snapshot // so that a late copy of its lock enters nothing
	t.release(&r.holder)
	return r.signal(), nil
}
