//go:build heavy

package txnsim

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"

	"github.com/hessonite/kv"
)

// maxBits keeps the additions small enough not to exclude each other.
const maxBits = 44

// counters has calls that each add a bit of their own to x. Some add it to y too, and others first
// read y.
type counters struct {
	x, y, lock string

	mu      sync.Mutex
	calls   []addition
	reads   []sighted
	done    int64 // the bits of calls that have returned nil
	refused int64
}

type addition struct {
	both   bool  // it adds to y too
	saw    int64 // y, in its last run
	holder int   // under whose guard it runs; 0: none
}

// sighted is a value of x.
type sighted struct {
	what   string
	bits   int64
	holder int // if not 0, it was a default read, after this holder had got the lock
}

func newCounters(r *rand.Rand) *counters {
	name := func() string { return fmt.Sprint("counter/", r.Uint32()) }
	return &counters{x: name(), y: name(), lock: fmt.Sprint("lock/", r.Uint32())}
}

func (k *counters) keys() []string { return []string{k.x, k.y, k.lock} }

func (k *counters) prepare(tx *kv.Tx) { tx.Add([]byte(k.lock), 1) }

func number(value []byte, err error) (int64, error) {
	n, _ := strconv.ParseInt(string(value), 10, 64)
	return n, ignoreAbsence(err)
}

func (k *counters) step(c *client) {
	switch c.r.IntN(8) {
	case 0:
		k.takeOver(c)
	case 1, 2:
		k.read(c, "a Linearizable Get", 0, kv.Linearizable())
	case 3:
		c.view("counter/", func(what string, tx *kv.ReadTx) error { return k.audit(c, what, tx) })
	default:
		k.add(c)
	}
}

func (k *counters) add(c *client) {
	a := addition{both: c.r.IntN(3) > 0}
	if c.r.IntN(2) == 0 {
		holder, _ := number(c.p.Get(c.ctx, []byte(k.lock)))
		a.holder = int(holder)
	}
	k.mu.Lock()
	i := len(k.calls)
	if i < maxBits {
		k.calls = append(k.calls, a)
	}
	k.mu.Unlock()
	if i == maxBits {
		return
	}
	end := c.transact(func(tx *kv.Tx) (err error) {
		if a.holder != 0 {
			tx.Guard([]byte(k.lock), fmt.Append(nil, a.holder))
		}
		if tx.Add([]byte(k.x), 1<<i); a.both {
			tx.Add([]byte(k.y), 1<<i)
		} else {
			a.saw, err = number(tx.Get([]byte(k.y)))
		}
		return err
	})
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.calls[i] = a; end == done {
		k.done |= 1 << i
	} else if end == refused {
		k.refused |= 1 << i
	}
}

func (k *counters) takeOver(c *client) {
	holder, err := c.p.Add(c.ctx, []byte(k.lock), 1)
	if c.ended("Add", err) == done {
		k.read(c, "the Get of a new holder", int(holder))
	}
}

func (k *counters) read(c *client, what string, holder int, opts ...kv.ReadOption) {
	k.mu.Lock()
	before := k.done
	k.mu.Unlock()
	bits, err := number(c.p.Get(c.ctx, []byte(k.x), opts...))
	if c.ended(what, err) != done {
		return
	}
	if before&^bits != 0 {
		c.w.fail("%s on %s lacks the acknowledged bits %b", what, c.p.id, before&^bits)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.reads = append(k.reads, sighted{what, bits, holder})
}

func (k *counters) audit(c *client, what string, tx *kv.ReadTx) error {
	all := map[string]int64{}
	err := c.get(tx, []string{k.x, k.y}, func(key, value string) {
		all[key], _ = number([]byte(value), nil)
	})
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if both := k.bitsOf(func(a addition) bool { return a.both }); all[k.x]&both != all[k.y] {
		c.w.fail("%s on %s finds x = %b, y = %b", what, c.p.id, all[k.x], all[k.y])
	}
	k.reads = append(k.reads, sighted{what, all[k.x], 0})
	return nil
}

func (k *counters) bitsOf(is func(addition) bool) (bits int64) {
	for i, a := range k.calls {
		if is(a) {
			bits |= 1 << i
		}
	}
	return bits
}

func (k *counters) finish(c *client) error {
	err := c.p.ReadTransact(c.ctx, func(tx *kv.ReadTx) error {
		return k.audit(c, "the last read", tx)
	})
	if err != nil {
		return err
	}
	last := k.reads[len(k.reads)-1].bits
	if k.done&^last != 0 || last&k.refused != 0 || last>>len(k.calls) != 0 {
		return fmt.Errorf("x is %b, after %b was acknowledged and %b refused", last, k.done,
			k.refused)
	}
	for _, r := range k.reads {
		if r.holder != 0 {
			earlier := k.bitsOf(func(a addition) bool {
				return a.holder != 0 && a.holder < r.holder
			})
			if lacks := last & earlier &^ r.bits; lacks != 0 {
				return fmt.Errorf("%s lacks the bits %b of earlier holders", r.what, lacks)
			}
			continue
		}
		for i, a := range k.calls {
			if r.bits&(1<<i) != 0 && a.saw&^r.bits != 0 || r.bits&^last != 0 {
				return fmt.Errorf("%s shows %b, but bit %d has followed %b", r.what, r.bits, i,
					a.saw)
			}
		}
	}
	return nil
}
