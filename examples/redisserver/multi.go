package main

import (
	"bytes"
	"errors"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/examples/redisserver/internal/resp"
)

const (
	maxQueued      = 1 << 16 // commands of one transaction
	maxQueuedBytes = resp.MaxRequest
	queuedWord     = 32 // what a word costs in the queue, beside its bytes

	discarded = "EXECABORT Transaction discarded because of"
	tooMuch   = "too much for one atomic step: at most 8192 reads and writes of keys, " +
		"8 MiB of keys, and 64 MiB in all"
)

var transactionCommands = []command{
	{name: "multi", arity: 1, inMulti: atOnce, flags: "fast",
		group: "transactions", since: "1.2.0", run: cmdMulti,
		summary: "Starts a transaction."},
	{name: "exec", arity: 1, inMulti: atOnce, write: true,
		group: "transactions", since: "1.2.0", run: cmdExec,
		summary: "Executes all commands in a transaction."},
	{name: "discard", arity: 1, inMulti: atOnce, flags: "fast",
		group: "transactions", since: "2.0.0", run: cmdDiscard,
		summary: "Discards a transaction."},
	{name: "watch", arity: -2, first: 1, last: -1, step: 1, inMulti: atOnce, flags: "fast",
		group: "transactions", since: "2.2.0", run: cmdWatch,
		summary: "Lets the next transaction run only if the keys stay unchanged."},
	{name: "unwatch", arity: 1, flags: "fast",
		group: "transactions", since: "2.2.0", run: cmdUnwatch,
		summary: "Forgets the watched keys."},
}

// inMulti says what happens to a command between MULTI and EXEC.
type inMulti uint8

const (
	queued inMulti = iota
	atOnce
	barred // no batch can isolate it; so is every slow command
)

// transaction is what a client has sent since MULTI.
type transaction struct {
	calls   []call
	size    int
	spoiled bool // a command was refused, so none will run

	// The last refusal of a slot. Finding one may take seconds, and all commands need it.
	slot     cluster.Slot
	redirect string
}

func cmdMulti(c *client, _ [][]byte) {
	if c.multi != nil {
		c.Fail("ERR MULTI calls can not be nested")
		return
	}
	c.multi = new(transaction)
	c.OK()
}

func cmdDiscard(c *client, _ [][]byte) {
	if c.multi == nil {
		c.Fail("ERR DISCARD without MULTI")
		return
	}
	c.discard()
	c.OK()
}

func (c *client) discard() { c.multi, c.watching = nil, watchedKeys{} }

// reject answers a command that cannot begin. Its transaction will not run. cmd may be nil.
func (c *client) reject(cmd *command, fault string) {
	switch {
	case cmd != nil && cmd.name == "exec":
		c.discard()
		fault = discarded + ": " + strings.TrimPrefix(fault, "ERR ")
	case c.multi != nil:
		c.multi.spoiled, c.multi.calls = true, nil
	}
	c.Fail(fault)
}

// enqueue keeps a command for EXEC.
func (c *client) enqueue(cmd *command, args [][]byte) {
	t, fault := c.multi, ""
	for _, a := range args {
		t.size = min(t.size+len(a)+queuedWord, maxQueuedBytes+1)
	}
	switch {
	case cmd.slow || cmd.inMulti == barred:
		fault = "ERR Command not allowed inside a transaction"
	case len(t.calls) == maxQueued || t.size > maxQueuedBytes:
		fault = "ERR a transaction holds at most 65536 commands and 64 MiB"
	case cmd.first > 0 && c.s.cfg.clustered():
		fault = c.redirect(cmd, args[cmd.first])
	}
	if fault != "" {
		c.reject(cmd, fault)
		return
	}
	if !t.spoiled {
		own := make([][]byte, len(args))
		for i, a := range args {
			own[i] = bytes.Clone(a)
		}
		t.calls = append(t.calls, call{cmd, own})
	}
	c.Simple("QUEUED")
}

// redirect returns the error for a key that this server does not serve. Clients of a cluster expect
// MOVED in the place of QUEUED.
func (c *client) redirect(cmd *command, key []byte) string {
	t, slot := c.multi, cluster.KeySlot(key)
	if t.redirect != "" && t.slot == slot {
		return t.redirect
	}
	if g, ok := c.s.node.View().Owner(slot); ok && string(g.Primary.Node) == c.s.cfg.id {
		return ""
	}
	opts := c.reads()
	if cmd.write {
		opts = readHere
	}
	_, err := c.s.node.Get(c.ctx, key, opts...)
	if err == nil || errors.Is(err, kv.ErrNotFound) {
		return ""
	}
	t.slot, t.redirect = slot, c.failure(err)
	return t.redirect
}

func cmdExec(c *client, _ [][]byte) {
	t, watching := c.multi, c.watching
	if t == nil {
		c.Fail("ERR EXEC without MULTI")
		return
	}
	c.discard()
	switch {
	case t.spoiled:
		c.Fail(discarded + " previous errors.")
	case watching.incomplete && len(watching.marks) == 0:
		// A pool may have passed the connection on. Who watches nothing expects no null.
		c.Fail(discarded + ": an earlier WATCH on this connection has failed")
	case c.s.cfg.clustered() && !t.inOneSlot():
		c.Fail(crossSlot)
	default:
		c.exec(t.calls, &watching)
	}
}

func (t *transaction) inOneSlot() bool {
	var keys [][]byte
	for _, q := range t.calls {
		if q.cmd.first > 0 {
			keys = append(keys, q.args[q.cmd.first])
		}
	}
	return len(keys) == 0 || oneSlot(keys)
}

func (c *client) exec(calls []call, watching *watchedKeys) {
	switch replies, err := c.transact(calls, watching); {
	case errors.Is(err, errWatched):
		c.NullArray()
	case errors.Is(err, kv.ErrTooLarge):
		c.Fail(discarded + ": " + tooMuch)
	case err != nil:
		c.failed(err)
	default:
		c.Array(len(calls))
		for i, q := range calls {
			if q.cmd.first > 0 {
				c.Raw(replies[i])
			} else if c.Err == nil { // only now: a draft could not take CLIENT SETNAME back
				q.cmd.run(c, q.args)
			}
		}
	}
}
