//go:build heavy

package txnsim

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	kv "github.com/hessonite/kv"
)

// client makes calls, each through any node.
type client struct {
	w   *world
	r   *rand.Rand
	p   *process
	ctx context.Context
	// gaveUp means that its last Transact has returned the error of the function.
	gaveUp bool
}

func (w *world) newClient() *client {
	return &client{w: w, r: rand.New(rand.NewPCG(w.seed, w.r.Uint64()))}
}

// launch starts clients that take a few steps. So the work of a seed is spent around its faults.
func (w *world) launch(clients int) {
	for range clients {
		c := w.newClient()
		w.tasks.Go(func() {
			for range 2 {
				time.Sleep(between(c.r, 0, 5*maxDelay))
				c.step()
			}
		})
	}
}

func (c *client) step() {
	if c.p = c.w.hosts[c.r.IntN(len(c.w.hosts))].Load(); c.p == nil || c.p.dead.Load() {
		return
	}
	limit := 4 * time.Second
	if c.r.IntN(10) == 0 {
		limit = between(c.r, 0, 10*maxDelay)
	}
	c.p.mu.Lock()
	ctx, cancel := context.WithTimeout(c.p.calls, limit)
	c.p.mu.Unlock()
	defer cancel()
	c.ctx = ctx
	c.w.load.step(c)
}

func (p *process) cancelCalls() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cancel()
	p.calls, p.cancel = context.WithCancel(context.Background())
}

// dawdle sometimes lets others get between two reads.
func (c *client) dawdle() {
	if c.r.IntN(3) == 0 {
		time.Sleep(between(c.r, 0, 4*maxDelay))
	}
}

var errGivenUp = errors.New("the function gives up")

// excused are the errors that faults may cause.
var excused = []error{context.Canceled, context.DeadlineExceeded, errGivenUp, kv.ErrUnconfirmed,
	kv.ErrNoOwner, kv.ErrFenced, kv.ErrRecovering, kv.ErrBusy, kv.ErrConflict, kv.ErrVersionGone}

// excusedOnHosts are those of sick disks, and of kvhost's default for MinInSync.
var excusedOnHosts = []error{kv.ErrFull, kv.ErrDisk, kv.ErrNotEnoughReplicas}

// ended returns what the error of a call promises.
func (c *client) ended(what string, err error) outcome {
	is := func(e error) bool { return errors.Is(err, e) }
	switch {
	case c.p.dead.Load():
		return unknown
	case err == nil:
		c.w.total.Add("calls that succeeded")
		return done
	case c.w.fleet != nil && slices.ContainsFunc(excusedOnHosts, is):
	case !slices.ContainsFunc(excused, is):
		c.w.fail("%s on %s: %v", what, c.p.id, err)
	}
	if c.w.note("%s on %s: %v", what, c.p.id, err); errors.Is(err, kv.ErrUnconfirmed) {
		c.w.total.Add("calls that are unconfirmed")
		return unknown
	}
	c.w.total.Add("calls that failed")
	return refused
}

// transact calls Transact with a function that writes. Some runs then give up.
func (c *client) transact(f func(*kv.Tx) error) outcome {
	var v kv.Version
	runs, before := 0, uint64(0)
	err := c.p.Transact(c.ctx, func(tx *kv.Tx) error {
		before = localRuns(c.p.Node)
		if runs++; runs > 1 {
			c.w.total.Add(lostRuns)
		}
		if err := f(tx); err != nil || c.r.IntN(30) > 0 {
			return err
		}
		return errGivenUp
	}, kv.WriteVersion(&v))
	if err == nil && v.IsZero() {
		c.w.total.Add(crossCommits)
	} else if err == nil && localRuns(c.p.Node) > before {
		c.w.total.Add(localCommits)
	}
	c.gaveUp = errors.Is(err, errGivenUp)
	return c.ended("Transact", err)
}

// view calls ReadTransact or Snapshot.
func (c *client) view(prefix string, f func(what string, tx *kv.ReadTx) error) outcome {
	if c.r.IntN(2) == 0 {
		return c.ended("ReadTransact",
			c.p.ReadTransact(c.ctx, func(tx *kv.ReadTx) error { return f("ReadTransact", tx) }))
	}
	err := c.p.Snapshot(c.ctx, []byte(prefix), func(tx *kv.ReadTx) error {
		c.dawdle()
		return f("Snapshot", tx)
	})
	out := c.ended("Snapshot", err)
	if out == done {
		c.w.total.Add("snapshots")
	}
	return out
}

// get reads keys, one by one or together. It calls found for each, with "" if it holds nothing.
func (c *client) get(tx *kv.ReadTx, keys []string, found func(key, value string)) error {
	if c.r.IntN(2) == 0 {
		items, err := tx.GetMany(bytesOf(keys))
		for i := 0; err == nil && i < len(keys); i++ {
			found(keys[i], string(items[i].Value))
		}
		return err
	}
	for _, key := range keys {
		value, err := tx.Get([]byte(key))
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		found(key, string(value))
		c.dawdle()
	}
	return nil
}

// scan returns the entries of a prefix. It reads in either direction, at once or in pages of two.
func (c *client) scan(tx *kv.ReadTx, prefix string, paged bool) (map[string]string, error) {
	var opts []kv.ScanOption
	if c.r.IntN(2) == 0 {
		opts = append(opts, kv.Reverse())
	}
	if paged {
		opts = append(opts, kv.Limit(2))
	}
	all := map[string]string{}
	for page := opts; ; c.dawdle() {
		before := len(all)
		for it, err := range tx.Scan([]byte(prefix), page...) {
			if err != nil {
				return nil, err
			}
			if _, twice := all[string(it.Key)]; twice {
				c.w.fail("a scan on %s yields %s twice", c.p.id, it.Key)
			}
			all[string(it.Key)] = string(it.Value)
			page = append(slices.Clip(opts), kv.After(it.Key))
		}
		if !paged || len(all) < before+2 {
			return all, nil
		}
	}
}

// some returns n of the keys, in a random order.
func (c *client) some(keys []string, n int) (chosen []string) {
	for _, i := range c.r.Perm(len(keys))[:n] {
		chosen = append(chosen, keys[i])
	}
	return chosen
}

func bytesOf(keys []string) (out [][]byte) {
	for _, key := range keys {
		out = append(out, []byte(key))
	}
	return out
}
