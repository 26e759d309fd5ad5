package memory

import (
	"github.com/hessonite/kv/internal/storage/record"
)

// cleaner is the progress of cleaning a table.
type cleaner struct {
	victim *block  // the block that is being cleaned
	known  deadSet // the records that were dead in it when it was chosen
	off    int     // offset of the victim's next record
	cursor int     // where in table.order the search for the next victim starts

	// touched keeps the compiler from removing reads that only bring data into the cache.
	touched ref
}

const (
	// slackPercent is how many bytes may be dead, in percent of the live ones. A lower value takes
	// less memory, but more bytes are moved for each write.
	slackPercent = 40
	// cleanPace is how many bytes are examined for each byte that is written, while too many are
	// dead.
	cleanPace = 4
	// worthCleaning is the least share of dead bytes, one in so many, of a block that is cleaned.
	worthCleaning = 8
	// candidates is how many blocks are compared to find the next victim.
	candidates = 32
)

// slack returns how many bytes of dead records the table may have.
func (t *table) slack() int64 {
	return t.live*slackPercent/100 + int64(t.blockSize())
}

// clean does the share of the cleaning that is due for a write of this size.
func (t *table) clean(written int) error {
	slack := t.slack()
	if t.dead <= slack {
		return nil
	}
	budget := cleanPace*written + 256
	if t.dead > slack+slack/2 {
		budget *= 4 // cleaning falls behind
	}
	for budget > 0 && t.dead > slack {
		if t.victim == nil && !t.pick(candidates, worthCleaning) {
			return nil
		}
		n, err := t.cleanSome(budget)
		if err != nil {
			return err
		}
		budget -= n
	}
	return nil
}

// pick chooses the next victim among that many blocks: the one with the highest share of dead
// bytes, which frees the most for the work. It returns false if none of them is worth it: less than
// one in share bytes is dead. The next call compares other blocks.
func (t *table) pick(among, share int) bool {
	var best *block
	for range min(among, len(t.order)) {
		if t.cursor >= len(t.order) {
			t.cursor = 0
		}
		b := t.order[t.cursor]
		t.cursor++
		if b.gone || b == t.active || b.deadBytes*share < len(b.data) {
			continue
		}
		if best == nil ||
			int64(b.deadBytes)*int64(len(best.data)) > int64(best.deadBytes)*int64(len(b.data)) {
			best = b
		}
	}
	t.victim = nil
	if best != nil {
		t.choose(best)
	}
	return best != nil
}

// choose makes a block the victim. It must not be the active one.
func (t *table) choose(b *block) {
	t.cached.close(b)
	t.victim = b
	t.off = 0
	t.known = newDeadSet(b.dead, len(b.data))
}

// survivor is a record that was live when its block was chosen as the victim.
type survivor struct {
	off, size int
	hash      uint64
}

// deadCost is the work that a skipped dead record counts as, in bytes. Only its header is read.
const deadCost = 32

// cleanSome examines the next records of the victim and moves the live ones. It returns how much
// work that was, in bytes.
func (t *table) cleanSome(budget int) (spent int, err error) {
	v := t.victim
	data := v.data
	if t.off >= len(data) { // cannot happen: a block without a live record is released
		t.victim = nil
		return deadCost, nil
	}
	// The records' places in the index are scattered over memory. This loop reads them all before
	// any is needed, so that the processor waits for them together.
	var batch [8]survivor
	n, touched := 0, ref(0)
	for off := t.off; off < len(data) && n < len(batch) && spent < budget; {
		raw := data[off:]
		size := record.SizeOf(raw)
		if t.known.has(off) {
			spent += deadCost
			if n == 0 {
				t.off = off + size
			}
		} else {
			hash := t.hash(record.KeyOf(raw))
			refs := t.index.refs(tagOf(hash))
			touched |= refs[tagOf(hash)&uint32(len(refs)-1)]
			batch[n] = survivor{off, size, hash}
			n++
			spent += size
		}
		off += size
	}
	t.touched = touched
	for _, c := range batch[:n] {
		if v.gone {
			break // the block was released: all records that are left are dead
		}
		t.off = c.off + c.size
		if err := t.move(v, c, data[c.off:c.off+c.size]); err != nil {
			return spent, err
		}
	}
	return spent, nil
}

// move copies a record of the victim to another block, if the record is still live.
func (t *table) move(v *block, c survivor, raw []byte) error {
	refs, i, ok := t.locate(makeRef(tagOf(c.hash), v.number, c.off))
	if !ok {
		return nil
	}
	b, err := t.roomForMoved(v, c.size)
	if err != nil {
		return err
	}
	from := refs[i]
	refs[i] = makeRef(tagOf(c.hash), b.number, len(b.data))
	t.extend(b, append(b.data, raw...), record.LSNOf(raw))
	if record.HeadOf(raw).Evictable() {
		t.readmit(refs[i], from, c.size)
	}
	t.moved += int64(c.size)
	t.spend(v, c.size)
	return nil
}
