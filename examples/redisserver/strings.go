package main

import (
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
)

var stringCommands = []command{
	{name: "get", arity: 2, first: 1, last: 1, step: 1, flags: "readonly fast", group: "string", since: "1.0.0", summary: "Returns the string value of a key.", run: cmdGet},
	{name: "set", arity: -3, first: 1, last: 1, step: 1, flags: "write denyoom", group: "string", since: "1.0.0", summary: "Sets the string value of a key, ignoring its type. The key is created if it doesn't exist.", run: cmdSet},
	{name: "getset", arity: 3, first: 1, last: 1, step: 1, flags: "write denyoom fast", group: "string", since: "1.0.0", summary: "Returns the previous string value of a key after setting it to a new value.", run: cmdGetSet},
	{name: "getdel", arity: 2, first: 1, last: 1, step: 1, flags: "write fast", group: "string", since: "6.2.0", summary: "Returns the string value of a key after deleting the key.", run: cmdGetDel},
	{name: "mget", arity: -2, first: 1, last: -1, step: 1, flags: "readonly fast", group: "string", since: "1.0.0", summary: "Atomically returns the string values of one or more keys.", run: cmdMGet},
	{name: "mset", arity: -3, first: 1, last: -1, step: 2, flags: "write denyoom", group: "string", since: "1.0.1", summary: "Atomically creates or modifies the string values of one or more keys.", run: cmdMSet},
	{name: "strlen", arity: 2, first: 1, last: 1, step: 1, flags: "readonly fast", group: "string", since: "2.2.0", summary: "Returns the length of a string value.", run: cmdStrlen},
	{name: "append", arity: 3, first: 1, last: 1, step: 1, flags: "write denyoom fast", group: "string", since: "2.0.0", summary: "Appends a string to the value of a key. Creates the key if it doesn't exist.", run: cmdAppend},
	{name: "incr", arity: 2, first: 1, last: 1, step: 1, flags: "write denyoom fast", group: "string", since: "1.0.0", summary: "Increments the integer value of a key by one. Uses 0 as initial value if the key doesn't exist.", run: func(c *client, a [][]byte) { c.add(a[1], 1) }},
	{name: "decr", arity: 2, first: 1, last: 1, step: 1, flags: "write denyoom fast", group: "string", since: "1.0.0", summary: "Decrements the integer value of a key by one. Uses 0 as initial value if the key doesn't exist.", run: func(c *client, a [][]byte) { c.add(a[1], -1) }},
	{name: "incrby", arity: 3, first: 1, last: 1, step: 1, flags: "write denyoom fast", group: "string", since: "1.0.0", summary: "Increments the integer value of a key by a number. Uses 0 as initial value if the key doesn't exist.", run: cmdIncrBy},
	{name: "decrby", arity: 3, first: 1, last: 1, step: 1, flags: "write denyoom fast", group: "string", since: "1.0.0", summary: "Decrements a number from the integer value of a key. Uses 0 as initial value if the key doesn't exist.", run: cmdDecrBy},
}

// get reads into the client's buffer, or says what it failed with. found is false then too.
func (c *client) get(key []byte) (value []byte, found, ok bool) {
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

func cmdGet(c *client, args [][]byte) {
	switch v, found, ok := c.get(args[1]); {
	case found:
		c.value(v)
	case ok:
		c.null()
	}
}

func cmdStrlen(c *client, args [][]byte) {
	if v, _, ok := c.get(args[1]); ok {
		c.int(int64(len(v)))
	}
}

func cmdMGet(c *client, args [][]byte) {
	items, err := c.s.store().GetMany(c.ctx, args[1:], c.reads()...)
	if errors.Is(err, kv.ErrTooLarge) { // Redis has no such limit
		items, err = fallback{c.s}.GetMany(c.ctx, args[1:], c.reads()...)
	}
	if err != nil {
		c.failed(err)
		return
	}
	c.array(len(items))
	for _, it := range items {
		c.item(it)
	}
}

// item answers what a key holds, or that it holds nothing.
func (c *client) item(it kv.Item) {
	if it.Exists() {
		c.value(it.Value)
	} else {
		c.null()
	}
}

func cmdMSet(c *client, args [][]byte) {
	if len(args)%2 == 0 {
		c.wrongNumber("mset")
		return
	}
	var b kv.Batch
	for i := 1; i < len(args); i += 2 {
		b.Set(args[i], args[i+1])
	}
	switch _, err := c.s.node.Write(c.ctx, &b, c.writes...); {
	case err == nil:
		c.ok()
	case errors.Is(err, kv.ErrTooLarge):
		c.fail("ERR too much for one atomic command: at most 8192 keys and 1 MiB, or keys and values that are too long")
	default:
		c.failed(err)
	}
}

// setting is a SET with its options.
type setting struct {
	nx, xx, get, keep bool
	ttl               time.Duration // > 0: it expires after that
	at                time.Time     // not zero: then
}

func parseSet(args [][]byte) (o setting, fault string) {
	expiries := 0
	for i := 0; i < len(args); i++ {
		word := strings.ToLower(string(args[i][:min(len(args[i]), 16)]))
		switch word {
		case "nx":
			o.nx = true
		case "xx":
			o.xx = true
		case "get":
			o.get = true
		case "keepttl":
			o.keep = true
			expiries++
		case "ex", "px", "exat", "pxat":
			if i++; i == len(args) {
				return o, syntaxError
			}
			n, err := parseInt(args[i])
			if err != nil {
				return o, notInteger
			}
			if !o.expiry(word, n) {
				return o, "ERR invalid expire time in 'set' command"
			}
			expiries++
		default:
			return o, syntaxError
		}
	}
	if o.nx && o.xx || expiries > 1 {
		return o, syntaxError
	}
	return o, ""
}

// expiry takes a number in the unit of a word; false if it is none that Redis takes.
func (o *setting) expiry(word string, n int64) bool {
	unit, most := int64(1), maxMillis // ex and px: from now on
	if word[0] == 'e' {
		unit = 1000
	}
	absolute := len(word) > 2
	if absolute {
		most = math.MaxInt64
	}
	switch {
	case n <= 0 || n > most/unit:
		return false
	case absolute:
		o.at = time.UnixMilli(n * unit)
	default:
		o.ttl = duration(n * unit)
	}
	return true
}

func (o *setting) options(base []kv.WriteOption) []kv.WriteOption {
	opts := append(make([]kv.WriteOption, 0, len(base)+3), base...)
	switch {
	case o.keep:
		opts = append(opts, kv.KeepTTL())
	case o.ttl > 0:
		opts = append(opts, kv.TTL(o.ttl))
	case !o.at.IsZero():
		opts = append(opts, kv.ExpireAt(o.at))
	}
	switch {
	case o.nx:
		opts = append(opts, kv.IfAbsent())
	case o.xx:
		opts = append(opts, kv.IfExists())
	}
	return opts
}

func cmdSet(c *client, args [][]byte) {
	opts := c.writes
	if len(args) > 3 {
		o, fault := parseSet(args[3:])
		if fault != "" {
			c.fail(fault)
			return
		}
		if o.get {
			c.setGet(args[1], args[2], o)
			return
		}
		opts = o.options(opts)
	}
	switch err := c.s.node.Set(c.ctx, args[1], args[2], opts...); {
	case err == nil:
		c.ok()
	case errors.Is(err, kv.ErrConflict):
		c.null() // NX or XX
	default:
		c.failed(err)
	}
}

// setGet is SET with GET: it answers the old value, whether it sets the new one or not.
func (c *client) setGet(key, value []byte, o setting) {
	old, ok := c.update(key, func(old kv.Item, b *kv.Batch) {
		if old.Exists() && o.nx || !old.Exists() && o.xx {
			return
		}
		b.Set(key, value, o.options(nil)...)
	})
	if ok {
		c.item(old)
	}
}

func cmdGetSet(c *client, args [][]byte) { c.setGet(args[1], args[2], setting{}) }

func cmdGetDel(c *client, args [][]byte) {
	old, ok := c.update(args[1], func(old kv.Item, b *kv.Batch) {
		if old.Exists() {
			b.Delete(args[1])
		}
	})
	if ok {
		c.item(old)
	}
}

func cmdAppend(c *client, args [][]byte) {
	old, ok := c.update(args[1], func(old kv.Item, b *kv.Batch) {
		b.Set(args[1], slices.Concat(old.Value, args[2]), kv.KeepTTL())
	})
	if ok {
		c.int(int64(len(old.Value) + len(args[2])))
	}
}

// update changes a key depending on what it holds, and returns what it held. If ok is false, it has
// answered the client with an error.
func (c *client) update(key []byte, fill func(old kv.Item, b *kv.Batch)) (held kv.Item, ok bool) {
	err := c.s.turns.pass(c.ctx, key, byItself, func() error {
		_, err := c.s.store().Update(c.ctx, key, func(old kv.Item, b *kv.Batch) error {
			held = old
			fill(old, b)
			return nil
		}, c.writes...)
		return err
	})
	if err != nil {
		c.failed(err)
	}
	return held, err == nil
}

// readOf are the options of a read that a write depends on: never of a replica.
func readOf(s *server) []kv.ReadOption {
	if s.cfg.clustered() {
		return readHere
	}
	return nil
}
