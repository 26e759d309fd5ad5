package kvcache

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
)

const (
	// maxTries is how often a flight tries to claim a key, and how often a deletion is sent while
	// its outcome stays unknown.
	maxTries = 3
)

func (c *Cache[V]) storeKey(key string) []byte { return []byte(c.o.Prefix + key) }

// lookup returns what a key holds, which may be nothing. It is linearizable. Another read may show
// what a failover drops, and no event would say so.
func (c *Cache[V]) lookup(key string, patience time.Duration) (entry, error) {
	if c.isSilent(key, reads) {
		return entry{}, errSilent
	}
	ctx, cancel := context.WithTimeout(c.ctx, patience)
	defer cancel()
	asked, began := c.now(), clock.Start()
	it, err := c.n.Lookup(ctx, c.storeKey(key), kv.Linearizable())
	c.noteAnswer(key, reads, began, err)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return entry{}, err
	}
	if !it.ExpiresAt.IsZero() && !c.n.Now().Before(it.ExpiresAt) && !c.isSilent(key, writes) {
		// Clocks differ, or the primary's disk is too full to delete the entry. A condition tells.
		var b kv.Batch
		b.Require(c.storeKey(key), it.Version)
		_, err := c.n.Write(ctx, &b)
		c.noteAnswer(key, writes, began, err)
		if errors.Is(err, kv.ErrFull) {
			return entry{}, err
		}
	}
	e := parseEntry(it)
	e.asked = asked
	return e, nil
}

// write is an entry on its way to the store, which keeps it for life.
type write struct {
	entry
	life time.Duration
}

// entryOf returns the entry for the outcome of a load.
func (c *Cache[V]) entryOf(l loaded) write {
	if l.missing {
		return write{entry{tag: tagMissing}, l.ttl}
	}
	w := write{entry{tag: tagShaped, value: l.encoded, shape: c.codec.shape}, l.ttl}
	if grace := c.o.grace(); grace > 0 {
		w.freshUntil, w.life = c.n.Now().Add(l.ttl).UnixMilli(), l.ttl+grace
	}
	return w
}

// claim puts a claim in the place of an entry. If the old value may still be of use, it stays in
// the claim, and outlasts it.
func (c *Cache[V]) claim(key string, old entry, token uint64) (entry, error) {
	w := write{entry{tag: tagClaim}, c.o.LoadTimeout}
	if left := old.left(c.o.grace(), c.n.Now()); left > 0 {
		w = write{old, max(left, c.o.LoadTimeout)}
		w.tag, w.claimedUntil = tagRefresh, c.n.Now().Add(c.o.LoadTimeout).UnixMilli()
	}
	var err error
	w.token, w.asked = token, c.now()
	w.version, err = c.replace(key, old.version, w)
	return w.entry, err
}

// replace writes a key if it is still at the version old, or still absent if that is zero. Close
// does not cut it short, or a claim could be left that nobody knows of.
func (c *Cache[V]) replace(key string, old kv.Version, w write) (v kv.Version, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), c.o.storeTimeout())
	defer cancel()
	unchanged := kv.IfAbsent()
	if !old.IsZero() {
		unchanged = kv.IfVersion(old)
	}
	opts := []kv.WriteOption{unchanged, kv.TTL(w.life), kv.AckInSync(), kv.WriteVersion(&v)}
	if w.tag != tagClaim {
		opts = append(opts, kv.Evictable())
	}
	began := clock.Start()
	err = c.n.Set(ctx, c.storeKey(key), w.bytes(), opts...)
	c.noteAnswer(key, writes, began, err)
	if err != nil {
		return kv.Version{}, err
	}
	return v, nil
}

// release ends a claim, so that the next one can load at once. If that fails, the claim runs out.
// With keepOld the old value stays, if there is one.
func (c *Cache[V]) release(key string, claim entry, keepOld bool) {
	if left := claim.left(c.o.grace(), c.n.Now()); keepOld && left > 0 {
		claim.tag = tagShaped
		_, _ = c.replace(key, claim.version, write{claim, left})
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.o.storeTimeout())
	defer cancel()
	_ = c.n.Delete(ctx, c.storeKey(key), kv.IfVersion(claim.version))
}

// remove deletes a key on the whole in-sync set, or a failover would bring the old value back.
// Deleting twice costs a load at most.
func (c *Cache[V]) remove(ctx context.Context, key string) (err error) {
	for range maxTries {
		err = c.n.Delete(ctx, c.storeKey(key), kv.AckInSync())
		if !errors.Is(err, kv.ErrUnconfirmed) || ctx.Err() != nil {
			break
		}
	}
	return err
}
