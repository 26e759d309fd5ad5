package main

import (
	"errors"
	"time"

	"github.com/hessonite/kv"
)

// cell is a key as a command sees and changes it. Commands that use get, lookup and update work
// the same inside a transaction and outside of one.
type cell struct {
	value   []byte // never changed in place: cells may share it
	expires int64  // in Unix milliseconds; 0: never
	exists  bool

	changes int  // how many the commands have made
	rewrite bool // the value has to be written, and not only its expiry
}

func cellOf(it kv.Item) cell {
	e := cell{value: it.Value, exists: it.Exists()}
	if !it.ExpiresAt.IsZero() {
		e.expires = it.ExpiresAt.UnixMilli()
	}
	return e
}

// set replaces the value, and keeps the expiry.
func (e *cell) set(value []byte) {
	e.value = value
	e.exists = true
	e.rewrite = true
	e.changes++
}

func (e *cell) remove() {
	if e.exists {
		e.value = nil
		e.expires = 0
		e.exists = false
		e.changes++
	}
}

func (e *cell) persist() {
	if e.expires != 0 {
		e.expires = 0
		e.changes++
	}
}

// expire gives an existing cell an expiry. One that is over removes it.
func (e *cell) expire(x expiry, now int64) {
	if x.at(now) <= now {
		e.remove()
		return
	}
	// Batch.Expire takes a duration, so only a new Set meets a time to the millisecond.
	e.expires, e.rewrite = x.at(now), e.rewrite || x.absolute
	e.changes++
}

// writeTo adds the changes to a batch.
func (e *cell) writeTo(b *kv.Batch, key []byte) {
	switch {
	case e.changes == 0:
	case !e.exists:
		if e.rewrite { // a key that came and went has to leave a tombstone, for WATCH
			b.Set(key, nil)
		}
		b.Delete(key)
	case e.rewrite && e.expires == 0:
		b.Set(key, e.value)
	case e.rewrite:
		b.Set(key, e.value, kv.ExpireAt(time.UnixMilli(e.expires)))
	case e.expires == 0:
		b.Persist(key)
	default:
		b.Expire(key, time.Until(time.UnixMilli(e.expires)))
	}
}

// now returns the time in Unix milliseconds. It stands still during a transaction.
func (c *client) now() int64 {
	if c.draft != nil {
		return c.draft.now
	}
	return time.Now().UnixMilli()
}

// get reads a value into the client's buffer. If ok is false, it has answered with an error.
func (c *client) get(key []byte) (value []byte, found, ok bool) {
	if c.draft != nil {
		e, ok := c.lookup(key)
		return e.value, e.exists, ok
	}
	v, err := c.s.node.AppendGet(c.ctx, c.buf[:0], key, c.reads()...)
	switch {
	case err == nil:
		c.buf = v
		c.counts.hits++
		return v, true, true
	case errors.Is(err, kv.ErrNotFound):
		c.counts.misses++
		return nil, false, true
	}
	c.failed(err)
	return nil, false, false
}

// lookup is get with the expiry.
func (c *client) lookup(key []byte) (e cell, ok bool) {
	if c.draft != nil {
		e = *c.draft.read(key)
	} else {
		it, err := c.s.node.Lookup(c.ctx, key, c.reads()...)
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			c.failed(err)
			return e, false
		}
		e = cellOf(it)
	}
	c.counts.read(e.exists)
	return e, true
}

// update changes a key depending on what it holds, and returns what it held. change may run several
// times. If ok is false, update has answered with an error.
func (c *client) update(key []byte, change func(e *cell)) (held cell, ok bool) {
	if c.draft != nil {
		e := c.draft.read(key)
		held = *e
		change(e)
		return held, true
	}
	err := c.s.turns.update(c.ctx, c.s.node, key, func(old kv.Item, b *kv.Batch) error {
		e := cellOf(old)
		held = e
		change(&e)
		e.writeTo(b, key)
		return nil
	}, c.writes)
	if err != nil {
		c.failed(err)
	}
	return held, err == nil
}

// compute replaces a value by what f makes of it, keeps the expiry, and returns the new value. If
// f names a fault, that is the answer, and ok is false.
func (c *client) compute(key []byte, f func(old cell) ([]byte, string)) (value []byte, ok bool) {
	fault := ""
	_, ok = c.update(key, func(e *cell) {
		if value, fault = f(*e); fault == "" {
			e.set(value)
		}
	})
	if ok && fault != "" {
		c.Fail(fault)
	}
	return value, ok && fault == ""
}

// item answers what a key holds, or that it holds nothing.
func (c *client) item(e cell) {
	c.counts.read(e.exists)
	if e.exists {
		c.Value(e.value)
	} else {
		c.Null()
	}
}

// readOf returns the options of a read that a write depends on: a replica never answers it.
func readOf(s *server) []kv.ReadOption {
	if s.cfg.clustered() {
		return readHere
	}
	return nil
}
