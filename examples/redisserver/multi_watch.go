package main

import (
	"errors"

	"github.com/hessonite/kv"
)

// batchBytes bounds the keys of one batch.
const batchBytes = 1 << 20

// Watched keys may take half of a batch.
const maxWatched, maxWatchedBytes = kv.MaxBatchOps / 2, batchBytes / 2

var errWatched = errors.New("a watched key has changed")

// watchedKeys are the keys of a client's WATCH. Writers know nothing of them, and pay nothing: EXEC
// compares versions. So it also notices what a program on another node has written.
type watchedKeys struct {
	marks      map[string]mark
	size       int
	incomplete bool // a WATCH has failed, and a pipeline must not go on without its protection
}

// mark names the last change of a key. For an absent key that is its deletion, or the zero version
// if the node has no tombstone.
type mark struct {
	version kv.Version
	exists  bool
}

func cmdWatch(c *client, args [][]byte) {
	if c.multi != nil {
		c.Fail("ERR WATCH inside MULTI is not allowed")
		return
	}
	w := &c.watching
	if w.marks == nil {
		w.marks = map[string]mark{}
	}
	for _, key := range args[1:] {
		if _, ok := w.marks[string(key)]; ok {
			continue
		}
		if len(w.marks) == maxWatched || w.size+len(key) > maxWatchedBytes {
			w.incomplete = true
			c.Fail("ERR a connection watches at most 4096 keys, of 512 KiB in all")
			return
		}
		m, err := c.markOf(key)
		if err != nil {
			// After MOVED, clients go on elsewhere, and use this connection for other work.
			moved, _ := errors.AsType[*kv.MovedError](err)
			w.incomplete = w.incomplete || moved == nil || moved.NodeID == ""
			c.failed(err)
			return
		}
		w.marks[string(key)], w.size = m, w.size+len(key)
	}
	c.OK()
}

func cmdUnwatch(c *client, _ [][]byte) {
	c.watching = watchedKeys{}
	c.OK()
}

// markOf asks by a batch that changes nothing. Unlike a read, that tells the version of a
// tombstone, and copies no value.
func (c *client) markOf(key []byte) (mark, error) {
	var b kv.Batch
	b.Require(key, kv.Version{})
	v, err := c.s.node.Write(c.ctx, &b, kv.LocalOnly())
	if conflict, ok := errors.AsType[*kv.ConflictError](err); ok {
		return mark{conflict.Current, true}, nil
	}
	return mark{v, false}, err
}

// requireWatched makes a batch depend on the watched keys. A condition cannot tell that an absent
// key came and went, so requireWatched compares the tombstones itself.
func (c *client) requireWatched(w *watchedKeys, b *kv.Batch) error {
	if w.incomplete {
		return errWatched
	}
	for name, then := range w.marks {
		key := []byte(name)
		if then.exists {
			b.Require(key, then.version)
			continue
		}
		if now, err := c.markOf(key); err != nil {
			return err
		} else if now != then {
			return errWatched
		}
		b.Require(key, kv.Version{})
	}
	return nil
}

// turn returns the turn that EXEC needs. No client may delete an absent key between requireWatched
// and the batch: that would hide a SET.
func (w *watchedKeys) turn() share {
	for _, m := range w.marks {
		if !m.exists {
			return byItself
		}
	}
	return withOthers
}

func (w *watchedKeys) keys() (keys [][]byte) {
	for name := range w.marks {
		keys = append(keys, []byte(name))
	}
	return keys
}
