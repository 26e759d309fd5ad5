package main

import (
	"errors"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/replica"
)

var keyCommands = []command{
	{name: "del", arity: -2, first: 1, last: -1, step: 1, flags: "write",
		group: "generic", since: "1.0.0", run: cmdDel,
		summary: "Deletes one or more keys."},
	{name: "unlink", arity: -2, first: 1, last: -1, step: 1, flags: "write fast",
		group: "generic", since: "4.0.0", run: cmdDel,
		summary: "Asynchronously deletes one or more keys."},
	{name: "exists", arity: -2, first: 1, last: -1, step: 1, flags: "readonly fast",
		group: "generic", since: "1.0.0", run: cmdExists,
		summary: "Determines whether one or more keys exist."},
	{name: "type", arity: 2, first: 1, last: 1, step: 1, flags: "readonly fast",
		group: "generic", since: "1.0.0", run: cmdType,
		summary: "Determines the type of value stored at a key."},
	{name: "expire", arity: -3, first: 1, last: 1, step: 1, flags: "write fast",
		group: "generic", since: "1.0.0", run: cmdExpire,
		summary: "Sets the expiration time of a key in seconds."},
	{name: "pexpire", arity: -3, first: 1, last: 1, step: 1, flags: "write fast",
		group: "generic", since: "2.6.0", run: cmdPExpire,
		summary: "Sets the expiration time of a key in milliseconds."},
	{name: "expireat", arity: -3, first: 1, last: 1, step: 1, flags: "write fast",
		group: "generic", since: "1.2.0", run: cmdExpireAt,
		summary: "Sets the expiration time of a key to a Unix timestamp."},
	{name: "pexpireat", arity: -3, first: 1, last: 1, step: 1, flags: "write fast",
		group: "generic", since: "2.6.0", run: cmdPExpireAt,
		summary: "Sets the expiration time of a key to a Unix milliseconds timestamp."},
	{name: "ttl", arity: 2, first: 1, last: 1, step: 1, flags: "readonly fast",
		group: "generic", since: "1.0.0", run: cmdTTL,
		summary: "Returns the expiration time in seconds of a key."},
	{name: "pttl", arity: 2, first: 1, last: 1, step: 1, flags: "readonly fast",
		group: "generic", since: "2.6.0", run: cmdPTTL,
		summary: "Returns the expiration time in milliseconds of a key."},
	{name: "persist", arity: 2, first: 1, last: 1, step: 1, flags: "write fast",
		group: "generic", since: "2.2.0", run: cmdPersist,
		summary: "Removes the expiration time of a key."},
	{name: "expiretime", arity: 2, first: 1, last: 1, step: 1, flags: "readonly fast",
		group: "generic", since: "7.0.0", run: cmdExpireTime,
		summary: "Returns when a key expires, in Unix seconds."},
	{name: "pexpiretime", arity: 2, first: 1, last: 1, step: 1, flags: "readonly fast",
		group: "generic", since: "7.0.0", run: cmdPExpireTime,
		summary: "Returns when a key expires, in Unix milliseconds."},
	{name: "touch", arity: -2, first: 1, last: -1, step: 1, flags: "readonly fast",
		group: "generic", since: "3.2.1", run: cmdExists,
		summary: "Returns how many of the keys exist."},
	{name: "rename", arity: 3, first: 1, last: 2, step: 1, flags: "write",
		group: "generic", since: "1.0.0", run: drafted(cmdRename),
		summary: "Renames a key, and overwrites the destination."},
	{name: "renamenx", arity: 3, first: 1, last: 2, step: 1, flags: "write fast",
		group: "generic", since: "1.0.0", run: drafted(cmdRenameNX),
		summary: "Renames a key if the destination does not exist."},
	{name: "copy", arity: -3, first: 1, last: 2, step: 1, flags: "write denyoom",
		group: "generic", since: "6.2.0", run: drafted(cmdCopy),
		summary: "Copies a key with its expiry."},
	{name: "randomkey", inMulti: barred, arity: 1, flags: "readonly",
		group: "generic", since: "1.0.0", run: cmdRandomKey,
		summary: "Returns a random key."},
	{name: "keys", slow: true, arity: 2, flags: "readonly",
		group: "generic", since: "1.0.0", run: cmdKeys,
		summary: "Returns all key names that match a pattern."},
	{name: "scan", slow: true, arity: -2, flags: "readonly",
		group: "generic", since: "2.8.0", run: cmdScan,
		summary: "Iterates over the key names in the database."},
	{name: "dbsize", inMulti: barred, arity: 1, flags: "readonly fast",
		group: "server", since: "1.0.0", run: cmdDBSize,
		summary: "Returns the number of keys in the database."},
	{name: "flushall", slow: true, arity: -1, flags: "write",
		group: "server", since: "1.0.0", run: cmdFlushAll,
		summary: "Removes all keys from all databases."},
	{name: "flushdb", slow: true, arity: -1, flags: "write",
		group: "server", since: "1.0.0", run: cmdFlushAll,
		summary: "Remove all keys from the current database."},
}

// DEL counts what it deletes. Up to delBatch keys are deleted as one: all or none.
func cmdDel(c *client, args [][]byte) {
	switch {
	case c.draft != nil:
		n := 0
		for _, key := range args[1:] {
			e := c.draft.read(key)
			n += btoi(e.exists)
			e.remove()
			c.draft.weigh(key)
		}
		c.Int(int64(n))
	case len(args) == 2:
		c.deleteOne(args[1])
	default:
		c.deleteMany(args[1:])
	}
}

func (c *client) deleteOne(key []byte) {
	err := c.s.turns.pass(c.ctx, key, withOthers, func() error {
		return c.s.node.Delete(c.ctx, key, append(slices.Clip(c.writes), kv.IfExists())...)
	})
	if err == nil || lost(err) {
		c.Flag(err == nil)
	} else {
		c.failed(err)
	}
}

func (c *client) deleteMany(keys [][]byte) {
	n := int64(0)
	for len(keys) > 0 {
		part, size := 0, 0
		// The batch names each key twice.
		for part < len(keys) && part < delBatch && size < batchBytes/4 {
			size += len(keys[part])
			part++
		}
		err := c.s.turns.passUntilWon(c.ctx, keys[:part], withOthers, func() error {
			deleted, err := c.deleteAll(keys[:part])
			n += deleted
			return err
		})
		if err != nil {
			c.failed(err)
			return
		}
		keys = keys[part:]
	}
	c.Int(n)
}

// delBatch keys, each with a condition, are what one batch takes.
const delBatch = kv.MaxBatchOps / 2

// deleteAll deletes the keys that exist, as one, if nobody changes them meanwhile.
func (c *client) deleteAll(keys [][]byte) (n int64, err error) {
	var b kv.Batch
	done := map[string]bool{}
	for _, k := range keys {
		if done[string(k)] {
			continue
		}
		done[string(k)] = true
		it, err := c.s.node.Lookup(c.ctx, k, readOf(c.s)...)
		switch {
		case errors.Is(err, kv.ErrNotFound):
			b.Require(k, kv.Version{}) // or DEL could take away half of a transaction
		case err != nil:
			return 0, err
		default:
			n++
			b.Require(k, it.Version)
			b.Delete(k)
		}
	}
	if _, err = c.s.node.Write(c.ctx, &b, c.writes...); err != nil {
		return 0, err
	}
	return n, nil
}

// EXISTS counts a key as often as it is named. It reads at one moment, within the limits of
// GetMany, so that no transaction shows in part.
func cmdExists(c *client, args [][]byte) {
	if len(args) > 2 && c.draft == nil {
		d := c.newDraft()
		d.readAll(args[1:], c.reads())
		if d.err != nil {
			c.failed(d.err)
			return
		}
		if d.snapshot {
			c.draft = d
			defer func() { c.draft = nil }()
		}
	}
	n := int64(0)
	for _, k := range args[1:] {
		_, found, ok := c.get(k)
		if !ok {
			return
		}
		if found {
			n++
		}
	}
	c.Int(n)
}

func cmdType(c *client, args [][]byte) {
	switch _, found, ok := c.get(args[1]); {
	case found:
		c.Simple("string")
	case ok:
		c.Simple("none")
	}
}

func cmdDBSize(c *client, _ [][]byte) { c.Int(c.s.node.Status().Keys) }

// FLUSHALL deletes what this node serves, slot by slot: what is written meanwhile may stay.
func cmdFlushAll(c *client, args [][]byte) {
	if len(args) > 2 ||
		len(args) == 2 && keyword(args[1]) != "sync" && keyword(args[1]) != "async" {
		c.Fail(syntaxError)
		return
	}
	switch st := c.s.node.Status(); {
	case st.Role == replica.RoleReplica:
		c.Fail("READONLY You can't write against a read only replica.")
		return
	case st.Keys > 0 && c.s.ownSlots().IsEmpty():
		c.Fail("ERR this node serves no slots; CLUSTER RESET HARD drops what it has kept")
		return
	}
	var b kv.Batch
	write := func() bool {
		if b.Len() == 0 {
			return true
		}
		_, err := c.s.node.Write(c.ctx, &b, c.writes...)
		b.Reset()
		if err != nil {
			c.failed(err)
		}
		return err == nil
	}
	size := 0
	for it, err := range c.s.scanOwn(c.ctx, nil) {
		if err != nil {
			c.failed(err)
			return
		}
		b.Delete(it.Key)
		if size += len(it.Key); b.Len() == kv.MaxBatchOps || size > batchBytes/2 {
			size = 0
			if !write() {
				return
			}
		}
	}
	if write() {
		c.OK()
	}
}
