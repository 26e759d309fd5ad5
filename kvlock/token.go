package kvlock

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/groupid"
)

// tokenAt returns the token of a write. It needs no key, because the LSNs of a slot's writes rise
// through failovers, splits and moves. Only a restore takes them back. Its time in nanoseconds is
// added from then on, which makes up for the writes that it has undone.
func tokenAt(v kv.Version) uint64 {
	return 1e6*uint64(groupid.RestoredAt(v.Group())) + uint64(v.LSN())
}

// nextCount returns the lowest token that may follow a lock's counter.
func nextCount(counter kv.Item) (uint64, error) {
	if !counter.Exists() {
		return 1, nil
	}
	last, err := strconv.ParseUint(string(counter.Value), 10, 64)
	switch {
	case err != nil:
		err = kv.ErrNotInteger
	case last == math.MaxUint64:
		err = kv.ErrOverflow
	default:
		return last + 1, nil
	}
	return 0, fmt.Errorf("%w: %q holds %.32q", err, counter.Key, counter.Value)
}

// DeleteCounters deletes the key that each lock's name has left behind below feature level 5, and
// returns how many it has deleted. Call it once on a store that v0.2 has written, if that has used
// many names. Locks may be in use meanwhile, and their tokens go on rising. It scans the keys under
// "kvlock:".
func DeleteCounters(ctx context.Context, n *kv.Node) (deleted int, _ error) {
	if n == nil {
		return 0, fmt.Errorf("%w: DeleteCounters needs a node", kv.ErrInvalid)
	}
	for it, err := range n.Scan(ctx, []byte(keyPrefix)) {
		if err != nil {
			return deleted, fmt.Errorf("delete counters: %w", err)
		}
		if !bytes.HasSuffix(it.Key, []byte(counterSuffix)) {
			continue
		}
		if next, err := nextCount(it); err != nil || next-1 > tokenAt(it.Version) {
			continue // only the counter knows how high the tokens are
		}
		switch err := n.Delete(ctx, it.Key, kv.IfVersion(it.Version)); {
		case err == nil:
			deleted++
		case !errors.Is(err, kv.ErrConflict):
			return deleted, fmt.Errorf("delete counters: %w", err)
		}
	}
	return deleted, nil
}
