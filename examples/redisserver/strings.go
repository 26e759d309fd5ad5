package main

import (
	"errors"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/examples/redisserver/internal/resp"
)

var stringCommands = []command{
	{name: "get", arity: 2, first: 1, last: 1, step: 1, flags: "readonly fast",
		group: "string", since: "1.0.0", run: cmdGet,
		summary: "Returns the string value of a key."},
	{name: "set", arity: -3, first: 1, last: 1, step: 1, flags: "write denyoom",
		group: "string", since: "1.0.0", run: cmdSet,
		summary: "Sets the string value of a key, ignoring its type."},
	{name: "getset", arity: 3, first: 1, last: 1, step: 1, flags: "write denyoom fast",
		group: "string", since: "1.0.0", run: cmdGetSet,
		summary: "Returns the previous string value of a key after setting it to a new value."},
	{name: "getdel", arity: 2, first: 1, last: 1, step: 1, flags: "write fast",
		group: "string", since: "6.2.0", run: cmdGetDel,
		summary: "Returns the string value of a key after deleting the key."},
	{name: "mget", arity: -2, first: 1, last: -1, step: 1, flags: "readonly fast",
		group: "string", since: "1.0.0", run: cmdMGet,
		summary: "Atomically returns the string values of one or more keys."},
	{name: "mset", arity: -3, first: 1, last: -1, step: 2, flags: "write denyoom",
		group: "string", since: "1.0.1", run: cmdMSet,
		summary: "Atomically creates or modifies the string values of one or more keys."},
	{name: "strlen", arity: 2, first: 1, last: 1, step: 1, flags: "readonly fast",
		group: "string", since: "2.2.0", run: cmdStrlen,
		summary: "Returns the length of a string value."},
	{name: "append", arity: 3, first: 1, last: 1, step: 1, flags: "write denyoom fast",
		group: "string", since: "2.0.0", run: cmdAppend,
		summary: "Appends a string to the value of a key."},
	{name: "incr", arity: 2, first: 1, last: 1, step: 1, flags: "write denyoom fast",
		group: "string", since: "1.0.0", run: func(c *client, a [][]byte) { c.add(a[1], 1) },
		summary: "Increments the integer value of a key by one."},
	{name: "decr", arity: 2, first: 1, last: 1, step: 1, flags: "write denyoom fast",
		group: "string", since: "1.0.0", run: func(c *client, a [][]byte) { c.add(a[1], -1) },
		summary: "Decrements the integer value of a key by one."},
	{name: "incrby", arity: 3, first: 1, last: 1, step: 1, flags: "write denyoom fast",
		group: "string", since: "1.0.0", run: cmdIncrBy,
		summary: "Increments the integer value of a key by a number."},
	{name: "decrby", arity: 3, first: 1, last: 1, step: 1, flags: "write denyoom fast",
		group: "string", since: "1.0.0", run: cmdDecrBy,
		summary: "Decrements a number from the integer value of a key."},
	{name: "incrbyfloat", arity: 3, first: 1, last: 1, step: 1, flags: "write denyoom fast",
		group: "string", since: "2.6.0", run: cmdIncrByFloat,
		summary: "Adds a floating point number to the value of a key."},
	{name: "setex", arity: 4, first: 1, last: 1, step: 1, flags: "write denyoom",
		group: "string", since: "2.0.0", run: cmdSetEx,
		summary: "Sets a key that expires after some seconds."},
	{name: "psetex", arity: 4, first: 1, last: 1, step: 1, flags: "write denyoom",
		group: "string", since: "2.6.0", run: cmdPSetEx,
		summary: "Sets a key that expires after some milliseconds."},
	{name: "setnx", arity: 3, first: 1, last: 1, step: 1, flags: "write denyoom fast",
		group: "string", since: "1.0.0", run: cmdSetNX,
		summary: "Sets a key if it does not exist."},
	{name: "msetnx", arity: -3, first: 1, last: -1, step: 2, flags: "write denyoom",
		group: "string", since: "1.0.1", run: drafted(cmdMSetNX),
		summary: "Sets several keys if none of them exists."},
	{name: "getex", arity: -2, first: 1, last: 1, step: 1, flags: "write fast",
		group: "string", since: "6.2.0", run: cmdGetEx,
		summary: "Returns the value of a key, and changes its expiry."},
	{name: "getrange", arity: 4, first: 1, last: 1, step: 1, flags: "readonly",
		group: "string", since: "2.4.0", run: cmdGetRange,
		summary: "Returns a part of a value."},
	{name: "setrange", arity: 4, first: 1, last: 1, step: 1, flags: "write denyoom",
		group: "string", since: "2.2.0", run: cmdSetRange,
		summary: "Overwrites a part of a value."},
}

func cmdGet(c *client, args [][]byte) {
	switch v, found, ok := c.get(args[1]); {
	case found:
		c.Value(v)
	case ok:
		c.Null()
	}
}

func cmdStrlen(c *client, args [][]byte) {
	if v, _, ok := c.get(args[1]); ok {
		c.Int(int64(len(v)))
	}
}

func cmdMGet(c *client, args [][]byte) {
	if c.draft != nil {
		c.Array(len(args) - 1)
		for _, key := range args[1:] {
			if c.Err == nil { // else the reply is too large already
				c.item(*c.draft.read(key))
			}
		}
		return
	}
	items, err := c.s.node.GetMany(c.ctx, args[1:], c.reads()...)
	if errors.Is(err, kv.ErrTooLarge) { // Redis has no such limit
		items, err = c.lookupEach(args[1:])
	}
	if err != nil {
		c.failed(err)
		return
	}
	c.Array(len(items))
	for _, it := range items {
		c.item(cellOf(it))
	}
}

func cmdGetDel(c *client, args [][]byte) {
	if old, ok := c.update(args[1], (*cell).remove); ok {
		c.item(old)
	}
}

func cmdGetEx(c *client, args [][]byte) {
	o, fault := parseSet("getex", args[2:])
	if fault == syntaxError {
		c.Fail(fault)
		return
	}
	old, ok := c.update(args[1], func(e *cell) {
		switch {
		case !e.exists || fault != "":
		case o.persist:
			e.persist()
		case o.expiry.ms > 0:
			e.expire(o.expiry, c.now())
		}
	})
	if ok && old.exists && fault != "" { // Redis looks at the number only if there is a key
		c.Fail(fault)
	} else if ok {
		c.item(old)
	}
}

func cmdAppend(c *client, args [][]byte) {
	value, ok := c.compute(args[1], func(old cell) ([]byte, string) {
		if len(old.value)+len(args[2]) > kv.MaxValueSize {
			return nil, stringTooLong
		}
		return slices.Concat(old.value, args[2]), ""
	})
	if ok {
		c.Int(int64(len(value)))
	}
}

func cmdGetRange(c *client, args [][]byte) {
	first, err1 := resp.ParseInt(args[2])
	last, err2 := resp.ParseInt(args[3])
	if err1 != nil || err2 != nil {
		c.Fail(notInteger)
	} else if v, _, ok := c.get(args[1]); ok {
		c.Value(substring(v, first, last))
	}
}

// substring includes both ends. A negative index counts from the end of the value.
func substring(v []byte, first, last int64) []byte {
	if first < 0 && first > last {
		return nil
	}
	n := int64(len(v))
	if first < 0 {
		first = max(n+first, 0)
	}
	if last < 0 {
		last = max(n+last, 0)
	}
	if last = min(last, n-1); first > last {
		return nil
	}
	return v[first : last+1]
}

func cmdSetRange(c *client, args [][]byte) {
	part := args[3]
	switch at, err := resp.ParseInt(args[2]); {
	case err != nil:
		c.Fail(notInteger)
	case at < 0:
		c.Fail("ERR offset is out of range")
	case len(part) == 0:
		cmdStrlen(c, args)
	case at > int64(kv.MaxValueSize-len(part)):
		c.Fail(stringTooLong)
	default:
		value, ok := c.compute(args[1], func(old cell) ([]byte, string) {
			v := make([]byte, max(len(old.value), int(at)+len(part)))
			copy(v, old.value)
			copy(v[at:], part)
			return v, ""
		})
		if ok {
			c.Int(int64(len(value)))
		}
	}
}

// lookupEach reads key by key: each value was there at some moment of the call.
func (c *client) lookupEach(keys [][]byte) (items []kv.Item, err error) {
	items = make([]kv.Item, len(keys))
	for i, key := range keys {
		items[i], err = c.s.node.Lookup(c.ctx, key, c.reads()...)
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return nil, err
		}
	}
	return items, nil
}
