package cache

// A small table stays cached when a batch is written into it. A large load pays for little, and
// displaces nothing.

// Bulk work adds keys only while less than one part in bulkShare of a budget is used.
const bulkShare = 8

// admitsBulk reports whether bulk work may add another key. It counts first, because one run may
// be larger than the whole budget.
func (c *Entries) admitsBulk() bool {
	c.count()
	return c.budget.Used() < c.budget.limit/bulkShare
}

// noteLoad follows a run with bulk work, before which the tree had so many bytes. If a load has
// outgrown its share, and the cache holds little else, it empties the cache. Otherwise each further
// change of the load would have to search that tree.
func (c *Entries) noteLoad(before int64) {
	hasRoom := c.admitsBulk()
	size := c.Bytes()
	c.loaded = min(max(0, c.loaded+size-before), size, c.budget.limit/bulkShare)
	if !hasRoom && c.loaded > size-size/bulkShare {
		c.clearLocked()
	}
}
