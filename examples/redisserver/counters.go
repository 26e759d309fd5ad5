package main

import (
	"math"
	"strconv"

	"github.com/hessonite/kv"
)

// add adds to the integer in a key, and answers the sum.
func (c *client) add(key []byte, by int64) {
	if c.draft != nil {
		e := c.draft.read(key)
		if sum, err := e.add(by); err != nil {
			c.fail(c.s.explain(err))
		} else {
			c.int(sum)
		}
		return
	}
	if sum, err := c.addInTurn(key, by); err != nil {
		c.failed(err)
	} else {
		c.int(sum)
	}
}

func (c *client) addInTurn(key []byte, by int64) (sum int64, err error) {
	if st, updates := c.s.store().(fallback); updates {
		return st.add(c.ctx, key, by, c.writes)
	}
	err = c.s.turns.pass(c.ctx, key, withOthers, func() (err error) {
		sum, err = c.s.node.Add(c.ctx, key, by, c.writes...)
		return err
	})
	return sum, err
}

// add does to a cell what Node.Add does to a key.
func (e *cell) add(by int64) (sum int64, err error) {
	n, err := parseInt(e.value)
	switch {
	case err != nil && e.exists:
		return 0, kv.ErrNotInteger
	case by > 0 && n > math.MaxInt64-by, by < 0 && n < math.MinInt64-by:
		return 0, kv.ErrOverflow
	}
	e.set(strconv.AppendInt(nil, n+by, 10))
	return n + by, nil
}

// parseInt reads an integer as Redis does: no sign of plus, no leading zeros, nothing around it.
func parseInt(b []byte) (int64, error) {
	if n, ok := shortInt(b); ok {
		return n, nil
	}
	if len(b) == 0 || len(b) > 20 {
		return 0, strconv.ErrSyntax
	}
	n, err := strconv.ParseInt(string(b), 10, 64)
	if err != nil {
		return 0, err
	}
	if strconv.FormatInt(n, 10) != string(b) {
		return 0, strconv.ErrSyntax
	}
	return n, nil
}

func cmdIncrBy(c *client, args [][]byte) {
	n, err := parseInt(args[2])
	if err != nil {
		c.fail(notInteger)
		return
	}
	c.add(args[1], n)
}

func cmdDecrBy(c *client, args [][]byte) {
	n, err := parseInt(args[2])
	switch {
	case err != nil:
		c.fail(notInteger)
	case n == math.MinInt64:
		c.fail("ERR decrement would overflow")
	default:
		c.add(args[1], -n)
	}
}

// shortInt reads what is most of what a client sends: up to nine digits.
func shortInt(b []byte) (n int64, ok bool) {
	if len(b) == 0 || len(b) > 9 || b[0] == '0' {
		return 0, false
	}
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = 10*n + int64(c-'0')
	}
	return n, true
}
