//go:build heavy

package sim

import (
	"context"
	"errors"
	"math/rand/v2"

	"github.com/hessonite/kv"
)

// shown is what default reads have shown of writes that had not waited for any replica. A failover
// may drop such a write, but not once a read has shown it. It belongs to one client.
type shown struct {
	written int
	exists  map[string]bool // by key; a key is missing while nothing is known of it
	doomed  []byte          // a key that was shown, and is to be deleted next
}

// writeAndLook sets a new key or deletes an earlier one, and reads it at once.
func (w *trial) writeAndLook(ctx context.Context, r *rand.Rand, n *kv.Node) {
	s := &w.history.shown
	if s.exists == nil {
		s.exists = map[string]bool{}
	}
	key, sets := s.doomed, s.doomed == nil
	s.doomed = nil
	if sets {
		s.written++
		key = mainKey("{shown}", s.written)
		_ = n.Set(ctx, key, []byte("1"), kv.AckLocal()) // the read tells what came of it
	} else {
		delete(s.exists, string(key))
		_ = n.Delete(ctx, key, kv.AckLocal())
	}
	if other := w.someone(r); other != nil && r.IntN(2) == 0 {
		n = other
	}
	exists, err := look(ctx, r, n, key)
	if err != nil || exists != sets {
		return
	}
	s.exists[string(key)] = exists
	if sets && r.IntN(2) == 0 {
		s.doomed = key
	}
}

// look reports whether a key exists, by one of the default reads.
func look(ctx context.Context, r *rand.Rand, n *kv.Node, key []byte) (bool, error) {
	switch r.IntN(5) {
	case 0:
		items, err := n.GetMany(ctx, [][]byte{key})
		return err == nil && items[0].Exists(), err
	case 1:
		count, err := n.Count(ctx, key)
		return count > 0, err
	case 2:
		for _, err := range n.Scan(ctx, key) {
			return true, err
		}
		return false, nil
	case 3:
		_, err := n.Lookup(ctx, key)
		return found(err)
	}
	_, err := n.Get(ctx, key)
	return found(err)
}

func found(err error) (bool, error) {
	if errors.Is(err, kv.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// checkShown requires that nothing was taken back which a default read has shown.
func (w *trial) checkShown(ctx context.Context) {
	if w.plan.lossy {
		return
	}
	for key, was := range w.history.shown.exists {
		_, err := w.first().Get(ctx, []byte(key), kv.Linearizable())
		switch is, err := found(err); {
		case err != nil:
			w.fail("%s cannot be read at rest: %v", key, err)
		case is != was:
			w.fail("a default read has shown a write to %s that was dropped later", key)
		}
	}
}
