package badger

import (
	"cmp"
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/badger/indexmerge"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// indexSlot stands for the key index among the slots that have gaps.
const indexSlot = cluster.Slot(cluster.NumSlots)

// gapPiece is how many dead keys a scan passes before it notes them, though more follow. At the end
// of a long series, so many keys may have been born in the whole store that it can note nothing.
const gapPiece = 16 * gapKeys

// Keys implements storage.KeyIndex. It reads the state after the last committed run.
func (e *Engine) Keys(
	_ context.Context, r storage.Range, reverse bool, f func(key []byte) bool,
) (err error) {
	c, err := e.use()
	if err != nil {
		return err
	}
	defer c.release()
	if !c.index.ready() {
		return storage.ErrNoIndex
	}
	if r.IsEmpty() {
		return nil
	}
	v := e.view(c)
	r, ended := v.Walk(r, reverse, cache.Name, func(en storage.Entry) bool { return f(en.Key) })
	v.Close()
	if ended || r.IsEmpty() {
		return nil
	}
	fill, complete := v.Fill(r, reverse, cache.Name), true
	defer func() { fill.End(complete, err) }()
	o, ok := e.overlay(c, indexSlot, &r, reverse)
	if !ok {
		if err := e.catchUp(); err != nil {
			return err
		}
	}
	show := func(en storage.Entry) bool {
		fill.Add(&en)
		complete = f(en.Key)
		return complete
	}
	// The database may be ahead of the overlay. Only keys that change during the call can tell.
	err = c.storedKeys(r, reverse, func(key []byte) bool {
		replaced, goOn := o.through(key, show)
		return goOn && (replaced || show(storage.Entry{Key: key}))
	})
	if err == nil && complete {
		o.through(nil, show)
	}
	return err
}

// storedKeys is Keys for the database.
func (c *content) storedKeys(r storage.Range, reverse bool, f func(key []byte) bool) (err error) {
	k := keyRange{layout.IndexKey(r.From), layout.IndexEnd}
	if r.To != nil {
		k.to = layout.IndexKey(r.To)
	}
	defer c.guard(faults(), &err)
	defer c.pins.End(c.pins.Begin())
	start := k.from
	if reverse {
		start = k.to
	}
	if err := c.verifySeek(start, reverse); err != nil {
		return err
	}
	p := c.pass(indexSlot, nil)
	defer p.end()
	txn := c.read(p.seq)
	defer txn.Discard()
	w := indexmerge.NewWalk(txn, k.from, k.to, reverse)
	defer w.Close()
	return p.liveKeys(&w, k, reverse, f)
}

// liveKeys calls f with the live keys of a walk. It uses and notes gaps. It verifies each
// stretch of keys that it has read, before it jumps to the next one.
func (p *passing) liveKeys(
	w *indexmerge.Walk, k keyRange, reverse bool, f func(key []byte) bool,
) error {
	start := k.from
	end := k.to
	jump := p.gaps.End
	if reverse {
		start = k.to
		end = k.from
		jump = p.gaps.Start
	}
	verify := func(upTo []byte) error {
		if reverse {
			return p.c.verifyScanned(upTo, start)
		}
		return p.c.verifyScanned(start, upTo)
	}
	var first, last []byte // of the present series of dead keys
	note := func() {
		if p.dead >= gapKeys && reverse {
			p.note(string(last), string(first)+"\x00")
		} else if p.dead >= gapKeys {
			p.note(string(first), string(last)+"\x00")
		}
	}
	for w.Next() {
		if w.Disordered {
			return cmp.Or(verify(end), errMended)
		}
		if w.Live {
			note()
			p.dead = 0
			if !f(w.Key[1:]) {
				return verify(w.Key)
			}
			continue
		}
		if p.dead == 0 {
			first = append(first[:0], w.Key...)
		}
		last = append(last[:0], w.Key...)
		p.dead, p.total = p.dead+w.Versions, p.total+w.Versions
		if p.dead >= gapPiece {
			note()
			p.dead = gapKeys
		}
		if to := jump(w.Key); to != nil {
			if err := verify(w.Key); err != nil {
				return err
			}
			start = to
			w.Seek(to)
		}
	}
	note()
	return verify(end)
}
