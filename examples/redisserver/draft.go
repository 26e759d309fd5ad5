package main

import (
	"cmp"
	"context"
	"errors"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/examples/redisserver/internal/resp"
)

// maxDraft bounds the values that a draft holds. Its replies have the same limit.
const maxDraft = resp.MaxHeld

// draft is one try of a transaction. Commands read and change its cells, and nobody else sees
// them. One batch then writes the changes, on condition that all that was read is still the same.
// So the whole transaction happens at the moment of that batch.
type draft struct {
	ctx      context.Context
	s        *server
	now      int64
	keys     map[string]*draftKey
	size     int   // of the values
	snapshot bool  // all keys were read at one moment, and no command writes
	err      error // the first failure; the replies are void then
}

type draftKey struct {
	cell
	wasRead bool
	version kv.Version // that was read
	counted int        // its part of the draft's size
}

func (c *client) newDraft() *draft {
	return &draft{ctx: c.ctx, s: c.s, now: c.now(), keys: map[string]*draftKey{}}
}

// read returns the cell of a key. After a failure it is empty, and commit reports the failure.
func (d *draft) read(key []byte) *cell {
	if d.keys[string(key)] == nil && d.err == nil {
		it, err := d.s.node.Lookup(d.ctx, key, readOf(d.s)...)
		if !errors.Is(err, kv.ErrNotFound) {
			d.err = err
		}
		d.keep(key, it)
	}
	return &d.key(key).cell
}

// replace gives a key a value without an expiry. It does not read the key, so other writers of
// that key cause no conflict.
func (d *draft) replace(key, value []byte) *cell {
	e := &d.key(key).cell
	e.set(value)
	e.persist()
	return e
}

func (d *draft) key(key []byte) *draftKey {
	k := d.keys[string(key)]
	if k != nil {
		return k
	}
	k = new(draftKey)
	if len(d.keys) < kv.MaxBatchOps {
		d.keys[string(key)] = k
	} else {
		d.err = cmp.Or(d.err, kv.ErrTooLarge)
	}
	return k
}

func (d *draft) keep(key []byte, it kv.Item) {
	k := d.key(key)
	k.cell = cellOf(it)
	k.wasRead = true
	k.version = it.Version
	d.weigh(key)
}

// weigh counts what the keys hold now.
func (d *draft) weigh(keys ...[]byte) {
	for _, key := range keys {
		if k := d.keys[string(key)]; k != nil {
			d.size += len(k.value) - k.counted
			k.counted = len(k.value)
		}
	}
	if d.size > maxDraft {
		d.err = cmp.Or(d.err, kv.ErrTooLarge)
	}
}

// readAll reads all keys at one moment, if the node can. Then a transaction that only reads needs
// no batch, never conflicts, and can run at a replica.
func (d *draft) readAll(keys [][]byte, opts []kv.ReadOption) {
	items, err := d.s.node.GetMany(d.ctx, keys, opts...)
	if errors.Is(err, kv.ErrTooLarge) {
		return
	}
	d.snapshot, d.err = true, err
	for _, it := range items {
		d.keep(it.Key, it)
	}
}

// commit adds the draft to a batch, and writes that.
func (d *draft) commit(b *kv.Batch, opts []kv.WriteOption) error {
	if d.err != nil || d.snapshot {
		return d.err
	}
	for name, k := range d.keys {
		key := []byte(name)
		if k.wasRead {
			b.Require(key, k.version)
		}
		k.writeTo(b, key)
	}
	_, err := d.s.node.Write(d.ctx, b, opts...)
	return err
}

// call is a command with its words.
type call struct {
	cmd  *command
	args [][]byte
}

// transact carries out the calls that have keys, as one step, and returns the reply to each. It
// tries again after a conflict, and never after an unknown outcome.
func (c *client) transact(calls []call, w *watchedKeys) (replies [][]byte, err error) {
	keys, readOnly := w.keys(), len(w.marks) == 0
	for _, q := range calls {
		keys, readOnly = append(keys, q.cmd.keys(q.args)...), readOnly && !q.cmd.write
	}
	counted := c.counts
	err = c.s.turns.passUntilWon(c.ctx, keys, w.turn(), func() error {
		d := c.newDraft()
		if readOnly {
			d.readAll(keys, c.reads())
		}
		replies = c.rehearse(d, calls)
		var b kv.Batch
		if d.err == nil {
			d.err = c.requireWatched(w, &b)
		}
		err := d.commit(&b, c.writes)
		if err != nil {
			c.counts = counted
		}
		if conflict, ok := errors.AsType[*kv.ConflictError](err); ok && lost(err) {
			if _, watched := w.marks[string(conflict.Key)]; watched {
				return errWatched
			}
		}
		return err
	})
	return replies, err
}

// rehearse runs the calls on a draft, and keeps their replies from the client.
func (c *client) rehearse(d *draft, calls []call) [][]byte {
	pending := c.Writer
	c.draft = d
	c.Out = nil
	c.Err = nil
	c.Held = true
	defer func() {
		c.draft = nil
		c.Out = pending.Out
		c.Err = pending.Err
		c.Held = false
	}()
	ends := make([]int, len(calls)+1)
	for i, q := range calls {
		if q.cmd.first > 0 {
			q.cmd.run(c, q.args)
			d.weigh(q.cmd.keys(q.args)...)
		}
		if d.err = cmp.Or(d.err, c.Err, d.ctx.Err()); d.err != nil {
			return nil
		}
		ends[i+1] = len(c.Out)
	}
	replies := make([][]byte, len(calls))
	for i := range replies {
		replies[i] = c.Out[ends[i]:ends[i+1]]
	}
	return replies
}

// drafted makes a command of a function that needs a draft. Outside of MULTI, the command is a
// transaction by itself.
func drafted(run func(c *client, args [][]byte)) func(c *client, args [][]byte) {
	return func(c *client, args [][]byte) {
		if c.draft != nil {
			run(c, args)
			return
		}
		switch replies, err := c.transact([]call{{c.find(args[0]), args}}, &watchedKeys{}); {
		case err == nil:
			c.Raw(replies[0])
		case errors.Is(err, kv.ErrTooLarge):
			c.Fail("ERR " + tooMuch)
		default:
			c.failed(err)
		}
	}
}
