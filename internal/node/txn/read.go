package txn

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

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

var errOver = fmt.Errorf("%w: the transaction's function has returned", kverr.ErrInvalid)

// Get reads keys. The items have no Key. A key that holds nothing gets the zero Item.
func (tx *Tx) Get(keys [][]byte) ([]request.Item, error) {
	if err := tx.usable(); err != nil {
		return nil, err
	}
	items, err := tx.get(keys)
	if err != nil {
		return nil, tx.Spoil(err)
	}
	return items, nil
}

func (tx *Tx) usable() error {
	if tx.over {
		return errOver
	}
	return tx.spoiled
}

// wantedKey is a key that has to be read at its primary, and its place in the call.
type wantedKey struct {
	storage.Key
	place int
}

func (tx *Tx) get(keys [][]byte) ([]request.Item, error) {
	wanted, err := tx.want(keys)
	if err != nil {
		return nil, err
	}
	items := make([]request.Item, len(keys))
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
	for i := 0; err == nil && i < len(keys); i++ {
		items[i], err = tx.writes.upTo(len(tx.writes.ops), keys[i], items[i], tx.svc.Config.Wall)
	}
	return items, err
}

// want checks the keys of a read, and returns those that the run's own writes do not answer.
func (tx *Tx) want(keys [][]byte) (wanted []wantedKey, err error) {
	if len(keys) > request.MaxManyKeys {
		return nil, fmt.Errorf("%w: %d keys, at most %d", kverr.ErrTooLarge, len(keys),
			request.MaxManyKeys)
	}
	for i, key := range keys {
		if err := request.CheckKey(key); err != nil {
			return nil, err
		}
		if err := tx.checkPrefix(key); err != nil {
			return nil, err
		}
		if tx.writes.replaces(key) {
			continue
		}
		if err := tx.countKey(key); err != nil {
			return nil, err
		}
		wanted = append(wanted, wantedKey{storage.Key{Slot: cluster.KeySlot(key), Key: key}, i})
	}
	return wanted, nil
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
		tx.keys = map[string]*token{}
	}
	tx.keys[string(key)] = nil
	return nil
}

// getPart reads keys of one group, and stores the items in their places.
func (tx *Tx) getPart(part []wantedKey, items []request.Item) (answer, error) {
	m := &message{kind: msgRead, keys: make([]storage.Key, len(part))}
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
	for i, k := range part {
		items[k.place] = a.items[i]
	}
	return a, nil
}

// read sends a read, and notes its token with each key. If the token went by group, a new group
// could prepare a key that was read before a split, and nobody would check that read.
func (tx *Tx) read(slot cluster.Slot, m *message) (answer, error) {
	m.run.ID, m.mode = tx.id, tx.mode
	if tx.isSnapshot() {
		return tx.readSnapshot(slot, m)
	}
	began := time.Now()
	a, err := tx.svc.send(tx.ctx, slot, m)
	tx.mu.Lock()
	defer tx.mu.Unlock()
	if tx.noteWait(began); err != nil || a.moved {
		return a, err
	}
	t := tx.tokenFor(a.token, slot)
	t.ranges, tx.unchecked = t.ranges || m.kind == msgPage, append(tx.unchecked, t)
	for _, k := range m.keys {
		tx.keys[string(k.Key)] = t
	}
	return a, nil
}

func (tx *Tx) noteWait(began time.Time) {
	if took := time.Since(began); took > longWait {
		tx.waited += took
	}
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
	if tx.unchecked = fresh[:0]; len(fresh) == 0 || len(tx.tokens) == 1 {
		return nil
	}
	defer tx.noteWait(time.Now())
	return tx.checkAll(func(t *token) bool { return len(fresh) > 1 || t != fresh[0] })
}

// checkAll checks the tokens for which due is true.
func (tx *Tx) checkAll(due func(*token) bool) error {
	tokens, _ := divide(tx.known(), due)
	return inParallel(tokens, func(t *token) error { return tx.check(tx.ctx, t) })
}

func (tx *Tx) check(ctx context.Context, t *token) error {
	m := &message{kind: msgCheck, run: request.Run{ID: tx.id, Tokens: []uint64{t.value}}}
	_, err := tx.svc.send(ctx, t.slot, m)
	return err
}

func (tx *Tx) isSnapshot() bool { return tx.mode == conflict.Cut }
