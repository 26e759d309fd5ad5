package badger

// calmEvery is the number of the sweeper's turns from one call of shrinkIfCalm to the next.
const calmEvery = 5

// shrinkIfCalm frees most of the memtable's memory if little was written since the last call. A
// memtable that holds too much for that goes into a table first.
func (e *Engine) shrinkIfCalm() {
	if e.cur.Load().memtable == nil {
		return
	}
	err := e.do(func(c *content) error {
		// After a commit has failed, Badger may have no memtable.
		if c.failed != nil || !c.memtable.Calm() || c.memtable.Shrink() {
			return nil
		}
		if err := e.checkDisk(); err != nil {
			return err
		}
		c.memtable.Retire()
		b := c.begin()
		defer b.discard()
		if err := b.commitBase(c.base.LSN); err != nil {
			e.fail(err) // nothing can be committed any more, and no writer may come to find out
			return err
		}
		c.memtable.Shrink()
		return nil
	})
	if err != nil {
		e.log.Debug("cannot shrink the memtable", "dir", e.o.Dir, "error", err)
	}
}
