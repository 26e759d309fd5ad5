package isolation

// keys is a set of keys. A lower bit is an earlier key.
type keys uint8

const (
	x keys = 1 << iota
	y
	z

	numKeys = 3
	allKeys = x | y | z
)

func (k keys) has(n int) bool { return k&(1<<n) != 0 }
func (k keys) first() keys    { return k & -k }

// value says who has written a key: 1 + the index of a call, or one of the constants.
type value uint8

const (
	absent  value = 0
	initial value = maxCalls + 1
)

type values [numKeys]value

func (v *values) present() (k keys) {
	for n := range v {
		if v[n] != absent {
			k |= 1 << n
		}
	}
	return k
}

func (v *values) set(k keys, to value) {
	for n := range v {
		if k.has(n) {
			v[n] = to
		}
	}
}

func (v *values) copyFrom(from *values, k keys) {
	for n := range v {
		if k.has(n) {
			v[n] = from[n]
		}
	}
}

type kind uint8

const (
	transaction kind = iota
	batch            // reads only by conditions
	snapshot         // a cut of all keys
	get              // a linearizable read outside a transaction; it takes no shard's lock
)

// read is a Get, a GetMany or a Scan. No call reads a key twice.
type read struct {
	keys  keys
	scan  bool
	limit bool // the scan ends after the first page of each group
	plain bool // the function reads through its node, and not through the run
}

// call is what one caller does.
type call struct {
	name          string
	kind          kind
	reads         []read
	conditions    keys
	sets, deletes keys
}

func (c *call) writes() keys { return c.sets | c.deletes }

// keys returns all that the call reads or writes.
func (c *call) keys() keys {
	k := c.conditions | c.writes()
	for _, r := range c.reads {
		k |= r.keys
	}
	return k
}

// write carries out the writes to some keys. i is the index of the call.
func (c *call) write(v *values, k keys, i int) {
	v.set(c.sets&k, value(1+i))
	v.set(c.deletes&k, absent)
}
