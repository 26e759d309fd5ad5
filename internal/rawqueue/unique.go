package rawqueue

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
)

// door is what a transaction offers beyond its methods.
type door = hook.Door[*kv.Node, kv.Reader, kv.ScanOption, kv.Item]

// uniqueKey is what the key of Unique holds.
type uniqueKey struct {
	key    []byte
	holder string        // the ID of a job; "" if the key is free
	ends   time.Time     // zero until that job has ended
	ttl    time.Duration // which ends was computed from; 0 if a release before v0.5 has stored it
	ours   bool          // the transaction itself has written it
}

func (q Queue) unique(tx *kv.Tx, name string) (uniqueKey, error) {
	key := q.Key(uniques + name)
	it, err := tx.Lookup(key)
	if errors.Is(err, kv.ErrNotFound) {
		err = nil
	}
	holder, millis, _ := strings.Cut(string(it.Value), " ")
	ttl, _ := strconv.ParseInt(millis, 10, 64)
	return uniqueKey{key, holder, it.ExpiresAt, time.Duration(ttl) * time.Millisecond,
		isOwnWrite(it)}, err
}

// isOwnWrite reports whether the transaction that has read an item has itself written it. No stored
// entry has such a version.
func isOwnWrite(it kv.Item) bool { return it.Exists() && it.Version.Group() == cluster.GroupID{} }

// remember keeps the key taken for ttl after the end of its job.
func (u uniqueKey) remember(tx *kv.Tx, ttl time.Duration) {
	tx.Set(u.key, fmt.Appendf(nil, "%s %d", u.holder, ttl.Milliseconds()), kv.TTL(ttl),
		kv.Reserved())
}

// takeUnique gives a key to a new job, or returns the ID of the job that has it.
func (q Queue) takeUnique(tx *kv.Tx, name, id string) (holder string, _ error) {
	u, err := q.unique(tx, name)
	switch {
	case err != nil:
		return "", err
	case u.holder == "":
	case u.ends.IsZero():
		// Somebody may have deleted the job by its key. Nothing would ever free this one.
		if alive, err := q.holderLives(tx, u.holder); err != nil || alive {
			return u.holder, err
		}
	case !u.ours: // otherwise the job ends in this transaction, and puts its successor
		if u.ttl > 0 && u.ends.Sub(tx.Now())-ClockSlack > u.ttl { // a clock was ahead
			u.remember(tx, u.ttl)
		}
		return u.holder, nil
	}
	tx.Set(u.key, []byte(id))
	return "", nil
}

// holderLives reports whether the job of a key waits or runs. A peek is enough to say so, because
// the job's end writes the key, which the transaction has read. So it conflicts with no claim or
// retry of that job. For the same reason an outdated copy may say so, which saves a round trip.
func (q Queue) holderLives(tx *kv.Tx, id string) (bool, error) {
	if !isID(id) {
		return false, nil
	}
	seen := ""
	hook.DoorOf[door](tx).Glance(func(r kv.Reader) { seen, _ = q.locate(r, id) })
	if seen != "" {
		return true, nil
	}
	if qkey, err := q.locate(tx.Peek(), id); qkey != "" || err != nil {
		return err == nil, err
	}
	j, err := q.find(tx, id)
	return j.isAlive(), err
}

// endUnique lets the key of a job that has ended expire. If remember is negative, it frees the key.
func (q Queue) endUnique(tx *kv.Tx, j Job, remember time.Duration) error {
	switch u, err := q.unique(tx, string(j.Unique)); {
	case err != nil:
		return err
	case u.holder != j.ID(): // the job was dead and retried, and another has the key now
	case remember < 0:
		tx.Delete(u.key)
	default:
		u.remember(tx, remember)
	}
	return nil
}
