package main

import (
	"math"
	"strconv"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/examples/redisserver/internal/resp"
)

// add adds to the integer in a key, and answers the sum.
func (c *client) add(key []byte, by int64) {
	if c.draft != nil {
		e := c.draft.read(key)
		if sum, err := e.add(by); err != nil {
			c.Fail(c.s.explain(err))
		} else {
			c.Int(sum)
		}
		return
	}
	if sum, err := c.addInTurn(key, by); err != nil {
		c.failed(err)
	} else {
		c.Int(sum)
	}
}

func (c *client) addInTurn(key []byte, by int64) (sum int64, err error) {
	err = c.s.turns.pass(c.ctx, key, withOthers, func() (err error) {
		sum, err = c.s.node.Add(c.ctx, key, by, c.writes...)
		return err
	})
	return sum, err
}

// add does to a cell what Node.Add does to a key.
func (e *cell) add(by int64) (sum int64, err error) {
	n, err := resp.ParseInt(e.value)
	switch {
	case err != nil && e.exists:
		return 0, kv.ErrNotInteger
	case by > 0 && n > math.MaxInt64-by, by < 0 && n < math.MinInt64-by:
		return 0, kv.ErrOverflow
	}
	e.set(strconv.AppendInt(nil, n+by, 10))
	return n + by, nil
}

func cmdIncrBy(c *client, args [][]byte) {
	n, err := resp.ParseInt(args[2])
	if err != nil {
		c.Fail(notInteger)
		return
	}
	c.add(args[1], n)
}

func cmdDecrBy(c *client, args [][]byte) {
	n, err := resp.ParseInt(args[2])
	switch {
	case err != nil:
		c.Fail(notInteger)
	case n == math.MinInt64:
		c.Fail("ERR decrement would overflow")
	default:
		c.add(args[1], -n)
	}
}
