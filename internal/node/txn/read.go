package txn

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
)

// Limits of what one run reads. Its primaries keep all of it in memory. Snapshots have none.
const (
	MaxKeys     = 65536
	MaxKeyBytes = 8 << 20
	MaxScans    = 64
)

// maxCached is how many bytes of values a run keeps, so that it need not read their keys again.
const maxCached = 8 << 20

// readKey is a key that a run has asked for.
type readKey struct {
	token  *token // nil until the answer has come
	item   request.Item
	cached bool // item is set
}

// Get reads keys. The items have no Key. A key that holds nothing gets the zero Item. With peek,
// the read is a default one, and no later write to its keys breaks the run.
func (tx *Tx) Get(keys [][]byte, peek bool) (items []request.Item, err error) {
	if err := tx.enter(); err != nil {
		return nil, err
	}
	defer tx.leave()
	if tx.turns.peeks = peek && !tx.isSnapshot(); tx.turns.peeks {
		items, err = tx.svc.Reads.GetMany(tx.ctx, keys, request.ReadOptions{})
	} else {
		items, err = tx.get(keys, &tx.writes)
	}
	for i := 0; err == nil && i < len(keys); i++ {
		items[i], err = tx.writes.upTo(len(tx.writes.ops), keys[i], items[i], tx.svc.Config.Latest)
	}
	if err != nil {
		return nil, tx.Spoil(err)
	}
	return items, nil
}

// Room is how much more a run may do.
type Room struct{ Writes, WriteBytes, Keys, KeyBytes, Scans int }

// Room returns what is left. It is zero if the run has failed or ended.
func (tx *Tx) Room() (r Room) {
	if tx.enter() != nil {
		return r
	}
	defer tx.leave()
	r.Writes, r.WriteBytes = tx.writes.size.Left(MaxSpanBytes)
	r.Keys = MaxKeys - len(tx.keys)
	r.KeyBytes = MaxKeyBytes - tx.keyBytes
	r.Scans = MaxScans - tx.scans
	return r
}

// wantedKey is a key that has to be read at its primary, and its place in the call.
type wantedKey struct {
	storage.Key
	place int
}

// get returns what the store holds. It leaves out the keys that own replaces.
func (tx *Tx) get(keys [][]byte, own *writes) ([]request.Item, error) {
	if len(keys) > request.MaxManyKeys {
		return nil, fmt.Errorf("%w: %d keys, at most %d", kverr.ErrTooLarge, len(keys),
			request.MaxManyKeys)
	}
	items := make([]request.Item, len(keys))
	wanted, err := tx.want(keys, own, items)
	if err != nil {
		return nil, err
	}
	if done, err := tx.getLocal(wanted, items); done || err != nil {
		return items, err
	}
	// The last read needs no check, and a check on this host costs little. So its keys come first.
	near, far := divide(wanted, func(k wantedKey) bool { return tx.svc.isNear(k.Slot) })
	for _, round := range [...][]wantedKey{near, far} {
		if err == nil && len(round) > 0 {
			tx.unchecked = tx.unchecked[:0]
			err = spread(tx.svc, round, func(k wantedKey) cluster.Slot { return k.Slot },
				func(part []wantedKey) (answer, error) { return tx.getPart(part, items) })
		}
	}
	if err == nil {
		err = tx.verify()
	}
	return items, err
}

// want checks the keys of a read. It returns those that neither the run's own writes nor its
// earlier reads answer, and stores the items of the latter.
func (tx *Tx) want(
	keys [][]byte, own *writes, items []request.Item,
) (wanted []wantedKey, err error) {
	for i, key := range keys {
		if err := request.CheckKey(key); err != nil {
			return nil, err
		}
		if err := tx.checkPrefix(key); err != nil {
			return nil, err
		}
		if own.replaces(key) {
			continue
		}
		if known := tx.keys[string(key)]; known.cached {
			items[i] = known.item
			items[i].Value = bytes.Clone(known.item.Value)
			continue
		}
		if err := tx.countKey(key); err != nil {
			return nil, err
		}
		wanted = append(wanted, wantedKey{storage.Key{Slot: cluster.KeySlot(key), Key: key}, i})
	}
	if len(wanted) == 0 && tx.broken.Load() { // a function that polls a key must end too
		return nil, conflict.ErrBroken
	}
	return wanted, tx.ctx.Err()
}

func (tx *Tx) checkPrefix(key []byte) error {
	if !bytes.HasPrefix(key, tx.prefix) {
		return fmt.Errorf("%w: %.64q is outside the snapshot's prefix %.64q", kverr.ErrInvalid,
			key, tx.prefix)
	}
	return nil
}

func (tx *Tx) countKey(key []byte) error {
	if _, read := tx.keys[string(key)]; read || tx.isSnapshot() {
		return nil
	}
	if tx.keyBytes += len(key); len(tx.keys) == MaxKeys || tx.keyBytes > MaxKeyBytes {
		return fmt.Errorf("%w: a transaction reads at most %d keys, of %d bytes in all; "+
			"scan, or use Snapshot", kverr.ErrTooLarge, MaxKeys, MaxKeyBytes)
	}
	if tx.keys == nil {
		tx.keys = map[string]readKey{}
	}
	tx.keys[string(key)] = readKey{}
	return nil
}

// getPart reads keys of one group, and stores the items in their places.
func (tx *Tx) getPart(part []wantedKey, items []request.Item) (answer, error) {
	m := &message{kind: msgRead, keys: make([]storage.Key, len(part))}
	if tx.sharesLocks() {
		own, shared := divide(part, func(k wantedKey) bool { return tx.wrote[string(k.Key.Key)] })
		part, m.shared = slices.Concat(own, shared), len(shared)
	}
	for i := range part {
		m.keys[i] = part[i].Key
	}
	a, err := tx.read(part[0].Slot, m)
	if err != nil || a.moved {
		return a, err
	}
	if len(a.items) != len(part) {
		return a, fmt.Errorf("%w: fewer items than keys", codec.ErrMalformed)
	}
	tx.cache(m.keys, a.items)
	for i, k := range part {
		items[k.place] = a.items[i]
	}
	return a, nil
}

// sharesLocks reports whether the run says which of its locks are shared, although it may write.
func (tx *Tx) sharesLocks() bool { return tx.mode == conflict.Exclusive }

// cache keeps copies of what a run has read, as far as they fit.
func (tx *Tx) cache(keys []storage.Key, items []request.Item) {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	for i, it := range items {
		if k, ok := tx.keys[string(keys[i].Key)]; ok && tx.cached+len(it.Value) <= maxCached {
			it.Value, tx.cached = bytes.Clone(it.Value), tx.cached+len(it.Value)
			tx.keys[string(keys[i].Key)] = readKey{k.token, it, true}
		}
	}
}

// read sends a read, and notes its token with each key. If the token went by group, a new group
// could prepare a key that was read before a split, and nobody would check that read.
func (tx *Tx) read(slot cluster.Slot, m *message) (answer, error) {
	m.run.ID, m.mode = tx.id, tx.mode
	if tx.isSnapshot() {
		return tx.readSnapshot(slot, m)
	}
	m.yes = tx.isQuick()
	a, err := tx.send(slot, m)
	if err != nil || a.moved {
		return a, err
	}
	tx.mu.Lock()
	defer tx.mu.Unlock()
	t := tx.tokenFor(a.token, slot)
	t.ranges, tx.unchecked = t.ranges || m.kind == msgPage, append(tx.unchecked, t)
	for _, k := range m.keys {
		tx.keys[string(k.Key)] = readKey{token: t}
	}
	return a, nil
}

// tokenFor returns the token with a value, which it adds if it is new. The caller holds mu.
func (tx *Tx) tokenFor(value uint64, slot cluster.Slot) *token {
	i := slices.IndexFunc(tx.tokens, func(t *token) bool { return t.value == value })
	if i < 0 {
		i, tx.tokens = len(tx.tokens), append(tx.tokens, &token{value: value, slot: slot})
	}
	return tx.tokens[i]
}

// verify makes sure that all reads so far are of one state, before the function gets the last ones.
// A primary answers only while the run is intact there. So after one read, the other tokens are
// left to check, and after reads in parallel all of them.
func (tx *Tx) verify() error {
	fresh := tx.unchecked
	tx.unchecked = fresh[:0]
	if len(fresh) == 0 || len(tx.tokens) == 1 {
		return nil
	}
	return tx.checkAll(func(t *token) bool { return len(fresh) > 1 || t != fresh[0] })
}

// checkAll checks the tokens for which due is true.
func (tx *Tx) checkAll(due func(*token) bool) error {
	tokens, _ := divide(tx.known(), due)
	return inParallel(tokens, func(t *token) error { return tx.check(tx.ctx, t, tx.isQuick()) })
}

func (tx *Tx) check(ctx context.Context, t *token, quick bool) error {
	m := &message{kind: msgCheck, run: request.Run{ID: tx.id, Tokens: []uint64{t.value}},
		yes: quick}
	_, err := tx.svc.send(ctx, t.slot, m)
	return err
}

func (tx *Tx) isSnapshot() bool { return tx.mode == conflict.Cut }
