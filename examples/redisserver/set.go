package main

import (
	"errors"
	"time"

	"github.com/hessonite/kv"
)

// setting holds the options of SET or GETEX.
type setting struct {
	nx, xx, get   bool
	keep, persist bool
	expiry        expiry // zero: none was given
}

// parseSet reads the options of the command "set" or "getex".
func parseSet(name string, args [][]byte) (o setting, fault string) {
	unit, number := "", []byte(nil)
	for i, set := 0, name == "set"; i < len(args); i++ {
		word := keyword(args[i])
		timed := word == "ex" || word == "px" || word == "exat" || word == "pxat"
		switch {
		case set && word == "nx":
			o.nx = true
		case set && word == "xx":
			o.xx = true
		case set && word == "get":
			o.get = true
		case set && word == "keepttl":
			o.keep = true
		case !set && word == "persist":
			o.persist = true
		case timed && i+1 < len(args) && (unit == "" || unit == word):
			i++
			unit, number = word, args[i]
		default:
			return o, syntaxError
		}
	}
	if o.nx && o.xx || unit != "" && (o.keep || o.persist) {
		return o, syntaxError
	}
	if unit != "" {
		o.expiry, fault = parseLife(name, unit, number)
	}
	return o, fault
}

func (o *setting) options(base []kv.WriteOption) []kv.WriteOption {
	opts := append(make([]kv.WriteOption, 0, len(base)+2), base...)
	switch {
	case o.keep:
		opts = append(opts, kv.KeepTTL())
	case o.expiry.absolute:
		opts = append(opts, kv.ExpireAt(time.UnixMilli(o.expiry.ms)))
	case o.expiry.ms > 0:
		opts = append(opts, kv.TTL(duration(o.expiry.ms)))
	}
	switch {
	case o.nx:
		opts = append(opts, kv.IfAbsent())
	case o.xx:
		opts = append(opts, kv.IfExists())
	}
	return opts
}

// apply does to a cell what options asks of the node. It reports whether the condition was met.
func (o *setting) apply(e *cell, value []byte, now int64) bool {
	if e.exists && o.nx || !e.exists && o.xx {
		return false
	}
	e.set(value)
	if o.expiry.ms > 0 {
		e.expire(o.expiry, now)
	} else if !o.keep {
		e.persist()
	}
	return true
}

func cmdSet(c *client, args [][]byte) {
	if len(args) == 3 && c.draft == nil {
		c.setDone(c.setKey(args[1], args[2], c.writes))
		return
	}
	switch o, fault := parseSet("set", args[3:]); {
	case fault != "":
		c.Fail(fault)
	case o.get:
		c.setGet(args[1], args[2], o)
	default:
		if met, ok := c.setWith(args[1], args[2], o); met {
			c.OK()
		} else if ok {
			c.Null()
		}
	}
}

// setWith sets a key if the condition is met. If ok is false, it has answered with an error.
func (c *client) setWith(key, value []byte, o setting) (met, ok bool) {
	switch d := c.draft; {
	case d != nil && (o.nx || o.xx || o.keep):
		return o.apply(d.read(key), value, d.now), true
	case d != nil:
		return o.apply(d.replace(key, value), value, d.now), true
	}
	err := c.setKey(key, value, o.options(c.writes))
	if err != nil && !errors.Is(err, kv.ErrConflict) {
		c.failed(err)
		return false, false
	}
	return err == nil, true
}

// setGet is SET with GET: it answers the old value, whether it sets the new one or not.
func (c *client) setGet(key, value []byte, o setting) {
	if old, ok := c.update(key, func(e *cell) { o.apply(e, value, c.now()) }); ok {
		c.item(old)
	}
}

func cmdGetSet(c *client, args [][]byte) { c.setGet(args[1], args[2], setting{}) }

func cmdSetNX(c *client, args [][]byte) {
	if met, ok := c.setWith(args[1], args[2], setting{nx: true}); ok {
		c.Flag(met)
	}
}

func cmdSetEx(c *client, args [][]byte)  { c.setEx("setex", "ex", args) }
func cmdPSetEx(c *client, args [][]byte) { c.setEx("psetex", "px", args) }

func (c *client) setEx(name, unit string, args [][]byte) {
	if x, fault := parseLife(name, unit, args[2]); fault != "" {
		c.Fail(fault)
	} else if _, ok := c.setWith(args[1], args[3], setting{expiry: x}); ok {
		c.OK()
	}
}

func cmdMSet(c *client, args [][]byte) {
	if len(args)%2 == 0 {
		c.wrongNumber("mset")
		return
	}
	if c.draft != nil {
		c.draft.replaceAll(args[1:])
		c.OK()
		return
	}
	var b kv.Batch
	for i := 1; i < len(args); i += 2 {
		b.Set(args[i], args[i+1])
	}
	keys := func() [][]byte { return commands["mset"].keys(args) }
	if err := c.setKeys(&b, keys); errors.Is(err, kv.ErrTooLarge) {
		c.Fail("ERR too much for one atomic command: at most 8192 keys and 64 MiB, " +
			"or keys and values that are too long")
	} else {
		c.setDone(err)
	}
}

func cmdMSetNX(c *client, args [][]byte) {
	if len(args)%2 == 0 {
		c.wrongNumber("msetnx")
		return
	}
	for i := 1; i < len(args); i += 2 {
		if c.draft.read(args[i]).exists {
			c.Flag(false)
			return
		}
	}
	c.draft.replaceAll(args[1:])
	c.Flag(true)
}

func (d *draft) replaceAll(pairs [][]byte) {
	for i := 0; i < len(pairs); i += 2 {
		d.replace(pairs[i], pairs[i+1])
	}
}
