package stats

import "github.com/tidwall/btree"

// IndexLimit is how many items of a shard an index keeps, unless its own limit is higher.
const IndexLimit = 4096

// Item is an entry in an index: an expiry or LSN, and the key with its slot.
type Item struct {
	Order uint64
	Key   string
}

// Less orders items by Order, and then by Key.
func (a Item) Less(b Item) bool {
	return a.Order < b.Order || a.Order == b.Order && a.Key < b.Key
}

// Index holds the lowest items of a shard: the entries that expire first, or the oldest tombstones.
// Below its bound the index is exact. It knows nothing about items from the bound on, so its size
// is limited. When it runs empty, a pass over the shard fills it again.
type Index struct {
	tree  *btree.BTreeG[Item] // nil: empty
	bound *Item               // nil: the index has all items
	Limit int                 // 0: IndexLimit
}

// Add adds an item, unless it is at or above the bound.
func (x *Index) Add(it Item) {
	if x.bound != nil && !it.Less(*x.bound) {
		return
	}
	if x.tree == nil {
		x.tree = btree.NewBTreeGOptions(Item.Less, btree.Options{NoLocks: true, Degree: 16})
	}
	x.tree.Load(it) // Set, but faster for the highest item, which a new tombstone is
	if x.tree.Len() > max(x.Limit, IndexLimit) {
		last, _ := x.tree.PopMax()
		x.bound = &last
	}
}

func (x *Index) remove(it Item) {
	if x.tree != nil {
		x.tree.Delete(it)
	}
}

// First returns the lowest item. If the index is empty, spent reports whether there may be items
// that it does not know.
func (x *Index) First() (it Item, ok, spent bool) {
	if x.tree != nil {
		if it, ok = x.tree.Min(); ok {
			return it, true, false
		}
	}
	return Item{}, false, x.bound != nil
}

// Bound returns the item from which on the index knows nothing, or false if it has all items.
func (x *Index) Bound() (Item, bool) {
	if x.bound == nil {
		return Item{}, false
	}
	return *x.bound, true
}

// Len returns the number of items that the index holds.
func (x *Index) Len() int {
	if x.tree == nil {
		return 0
	}
	return x.tree.Len()
}

// Each calls f with the items in ascending order, until f returns false. It reports whether f has
// seen all items that there are.
func (x *Index) Each(f func(Item) bool) (all bool) {
	all = true
	if x.tree != nil {
		x.tree.Scan(func(it Item) bool {
			all = f(it)
			return all
		})
	}
	return all && x.bound == nil
}

// Forget drops all items. The index then knows nothing, and has to be filled again.
func (x *Index) Forget() { *x = Index{bound: &Item{}} }

// After returns the item that follows it, if the index knows that one.
func (x *Index) After(it Item) (next Item, ok bool) {
	if x.tree == nil {
		return Item{}, false
	}
	x.tree.Ascend(it, func(n Item) bool {
		if n == it {
			return true
		}
		next, ok = n, true
		return false
	})
	return next, ok
}
