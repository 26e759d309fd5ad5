package main

import (
	"errors"
	"math"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/examples/redisserver/internal/resp"
)

// maxMillis is the longest time that a duration can hold, in ms: some 292 years. Redis takes longer
// ones.
const maxMillis = math.MaxInt64 / int64(time.Millisecond)

func duration(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

// expiry is a time as a command gives it.
type expiry struct {
	ms       int64
	absolute bool // ms counts from 1970, and not from now
}

func (x expiry) at(now int64) int64 {
	if x.absolute {
		return x.ms
	}
	return now + x.ms
}

// parseExpiry reads a number for a command. The unit is a word of SET: ex, px, exat or pxat.
func parseExpiry(name, unit string, number []byte) (x expiry, fault string) {
	n, err := resp.ParseInt(number)
	if err != nil {
		return x, notInteger
	}
	factor, most := int64(1), maxMillis
	if unit[0] == 'e' {
		factor = 1000
	}
	if x.absolute = len(unit) > 2; x.absolute {
		most = math.MaxInt64
	}
	if n > most/factor || n < math.MinInt64/factor {
		return x, invalidExpiry(name)
	}
	x.ms = n * factor
	return x, ""
}

// parseLife is parseExpiry for the commands that take only numbers above zero.
func parseLife(name, unit string, number []byte) (x expiry, fault string) {
	if x, fault = parseExpiry(name, unit, number); fault == "" && x.ms <= 0 {
		fault = invalidExpiry(name)
	}
	return x, fault
}

func invalidExpiry(name string) string {
	return "ERR invalid expire time in '" + name + "' command"
}

func cmdExpire(c *client, args [][]byte)    { c.expire("expire", "ex", args) }
func cmdPExpire(c *client, args [][]byte)   { c.expire("pexpire", "px", args) }
func cmdExpireAt(c *client, args [][]byte)  { c.expire("expireat", "exat", args) }
func cmdPExpireAt(c *client, args [][]byte) { c.expire("pexpireat", "pxat", args) }

// condition is what may stand behind EXPIRE.
type condition struct{ nx, xx, gt, lt bool }

func parseCondition(args [][]byte) (o condition, fault string) {
	for _, a := range args {
		switch keyword(a) {
		case "nx":
			o.nx = true
		case "xx":
			o.xx = true
		case "gt":
			o.gt = true
		case "lt":
			o.lt = true
		default:
			return o, "ERR Unsupported option " + resp.Clean(a[:min(len(a), 64)])
		}
	}
	switch {
	case o.nx && (o.xx || o.gt || o.lt):
		return o, "ERR NX and XX, GT or LT options at the same time are not compatible"
	case o.gt && o.lt:
		return o, "ERR GT and LT options at the same time are not compatible"
	}
	return o, ""
}

// allows reports whether a key that expires at a time (zero: never) may get another one.
func (o condition) allows(old, next int64) bool {
	if old == 0 {
		return !o.xx && !o.gt
	}
	return !o.nx && (!o.gt || next > old) && (!o.lt || next < old)
}

// expire gives a key an expiry. One that is over deletes it.
func (c *client) expire(name, unit string, args [][]byte) {
	var x expiry
	o, fault := parseCondition(args[3:])
	if fault == "" {
		x, fault = parseExpiry(name, unit, args[2])
	}
	switch {
	case fault != "":
		c.Fail(fault)
	case o == (condition{}) && !x.absolute && x.ms > 0 && c.draft == nil:
		c.expireAfter(args[1], duration(x.ms))
	default:
		c.change(args[1], func(e *cell) {
			if now := c.now(); o.allows(e.expires, x.at(now)) {
				e.expire(x, now)
			}
		})
	}
}

// expireAfter answers 1 if the key has got the expiry, and 0 if it holds nothing.
func (c *client) expireAfter(key []byte, d time.Duration) {
	err := c.s.turns.pass(c.ctx, key, withOthers, func() error {
		return c.s.node.Expire(c.ctx, key, d, c.writes...)
	})
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		c.failed(err)
		return
	}
	c.Flag(err == nil)
}

// PERSIST answers whether there was an expiry, which Node.Persist does not tell.
func cmdPersist(c *client, args [][]byte) { c.change(args[1], (*cell).persist) }

// change updates a key if it exists. It answers 1 if f has changed something, and otherwise 0.
func (c *client) change(key []byte, f func(e *cell)) {
	changes := 0
	old, ok := c.update(key, func(e *cell) {
		if e.exists {
			f(e)
		}
		changes = e.changes
	})
	if ok {
		c.Flag(changes > old.changes)
	}
}

func cmdTTL(c *client, args [][]byte)         { c.ttl(args[1], c.now(), 1000) }
func cmdPTTL(c *client, args [][]byte)        { c.ttl(args[1], c.now(), 1) }
func cmdExpireTime(c *client, args [][]byte)  { c.ttl(args[1], 0, 1000) }
func cmdPExpireTime(c *client, args [][]byte) { c.ttl(args[1], 0, 1) }

// ttl answers how long after a time a key expires, rounded to units of so many milliseconds: -1 if
// it never does, -2 if it does not exist.
func (c *client) ttl(key []byte, since, unit int64) {
	switch e, ok := c.lookup(key); {
	case !ok:
	case !e.exists:
		c.Int(-2)
	case e.expires == 0:
		c.Int(-1)
	default:
		ms := max(e.expires-since, 0)
		c.Int(ms/unit + (ms%unit+unit/2)/unit)
	}
}
