package node

import (
	"errors"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

const (
	// expiredPerTurn bounds the bytes of old tombstones that one turn of the housekeeping drops.
	// Those of a whole day come due at once, and expiry must go on meanwhile.
	expiredPerTurn = 1 << 20
	// marksRetry is the pause after the time marks could not be saved.
	marksRetry = time.Minute
)

// purger drops a node's tombstones: the oldest ones while they take too much space, and all that
// have reached Config.TombstoneAge. Only the housekeeping uses it.
type purger struct {
	*Node
	saveAfter time.Time
}

// purge drops no tombstone above limit.
func (p *purger) purge(limit cluster.LSN) {
	stats := p.engine.Stats()
	if expired := min(p.expired(), limit); expired > 0 {
		p.Backups.Forget(expired)
		if stats.MarkBytes > 0 {
			p.tidied(p.engine.Purge(expired, max(0, stats.MarkBytes-expiredPerTurn)))
		}
	}
	p.tidied(p.Backups.Purge(limit, p.cfg.TombstoneLimit(stats)))
}

// beginAge makes the first time mark. It does not wait for the node to be in a group, because all
// that is deleted before that mark counts as deleted then.
func (p *purger) beginAge() {
	if len(p.engine.TimeMarks()) == 0 {
		p.expired()
	}
}

// expired brings the time marks up to date, and returns the LSN up to which tombstones are too old.
func (p *purger) expired() cluster.LSN {
	now, latest := p.cfg.Time.Range()
	if p.cfg.TombstoneAge <= 0 || p.cfg.Time.Err() != nil || latest.Sub(now) > time.Minute {
		return 0
	}
	old := p.engine.TimeMarks()
	marks, expired := old.Advance(p.engine.Base().LSN, now, p.cfg.TombstoneAge)
	if !slices.Equal(marks, old) && !time.Now().Before(p.saveAfter) {
		// A disk that is full or faulty is reported where it matters more.
		if err := p.engine.SetTimeMarks(marks); err != nil && !errors.Is(err, storage.ErrClosed) {
			p.log.Debug("the age of tombstones is saved later", "cause", err)
			p.saveAfter = time.Now().Add(marksRetry)
		}
	}
	return expired
}

// TombstoneAge returns after how long the node drops a tombstone. It is not above 0 if never.
func (n *Node) TombstoneAge() time.Duration { return n.cfg.TombstoneAge }
