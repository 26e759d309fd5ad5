package kvtable

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/table/keypart"
)

// This file has what the calls on a whole table share. They work in small transactions, each of
// which may be repeated, so that writers hardly wait and a failover does not end the call.

const (
	// stepSize is how many records one transaction looks at.
	stepSize = 4 * readAtOnce
	// stepBytes is how much one transaction writes before it leaves the rest to the next.
	stepBytes = 2 << 20
	// scanSize is how many records a step takes if it scans them itself.
	scanSize = 1000
	// stepWrites ends such a step if its records have many keys.
	stepWrites = 6000
	// stepPatience is how long a step is repeated while the store cannot serve it. A store that is
	// only overloaded gets overloadPatience, and pauses that grow to overloadPause.
	stepPatience     = time.Minute
	pause            = 100 * time.Millisecond
	overloadPatience = 15 * time.Minute
	overloadPause    = 5 * time.Second
	// progressEvery is the time between two lines in the log about one call.
	progressEvery = 10 * time.Second
)

// passes reports whether an error of a step usually passes by itself.
func passes(err error) bool {
	return kv.Retryable(err) || errors.Is(err, kv.ErrUnconfirmed) ||
		errors.Is(err, kv.ErrConflict) || errors.Is(err, ErrBuilding)
}

// persist calls f until it succeeds, fails for a reason that does not pass, or has failed for
// too long.
func persist(ctx context.Context, f func() error) error {
	began, backoff := time.Now(), pause
	unconfirmed := false     // an earlier call may have written
	for served := began; ; { // an overloaded store still serves others
		err := f()
		rest := pause
		giveUp := served.Add(stepPatience)
		if errors.Is(err, kv.ErrOverloaded) {
			backoff, served = min(2*backoff, overloadPause), time.Now()
			rest, giveUp = backoff/2+rand.N(backoff/2), began.Add(overloadPatience)
		}
		if !passes(err) || time.Now().After(giveUp) || !sleep(ctx, rest) {
			if unconfirmed {
				return kverr.AfterSteps(err)
			}
			return err
		}
		unconfirmed = unconfirmed || errors.Is(err, kv.ErrUnconfirmed)
	}
}

// progress tells the node's log how far a long call has got. A short call logs nothing.
type progress struct {
	log         hclog.Logger
	began, last time.Time
	count       int
}

// progress begins the account of some work, such as "Load". args add to its lines.
func (t *table) progress(n *kv.Node, work string, args ...any) *progress {
	now := time.Now()
	return &progress{began: now, last: now,
		log: hook.NodeOf(n).Logger().With(append([]any{"table", t.name, "work", work}, args...)...)}
}

func (p *progress) add(records int) {
	p.count += records
	if time.Since(p.last) >= progressEvery {
		p.last = time.Now()
		p.say("work on a table goes on")
	}
}

func (p *progress) end() {
	if !p.last.Equal(p.began) {
		p.say("work on a table has ended")
	}
}

func (p *progress) say(what string) {
	p.log.Info(what, "records", p.count, "took", time.Since(p.began).Round(time.Second))
}

func transact(ctx context.Context, n *kv.Node, f func(*kv.Tx) error) error {
	return persist(ctx, func() error { return n.Transact(ctx, f) })
}

// sleep reports whether d has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// withShare returns a context that ends after d, or after half of the time that ctx has left.
func withShare(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		d = min(d, time.Until(deadline)/2)
	}
	return context.WithTimeout(ctx, d)
}

// asError is deferred in background work. A panic of the table's functions would end the process,
// and again at each start.
func asError(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("%w: panic: %v", ErrSchema, p)
	}
}

// nextKeys returns up to stepSize keys of the store that follow base+after, without base. The scan
// is linearizable: it waits for writers that have read an earlier schema, and are still committing.
func nextKeys(ctx context.Context, n *kv.Node, base, after string) (keys []string, err error) {
	err = persist(ctx, func() error {
		keys = nil
		for it, err := range n.Reader(ctx, kv.Linearizable()).Scan([]byte(base), kv.KeysOnly(),
			kv.After([]byte(base+after)), kv.Limit(stepSize)) {
			if err != nil {
				return err
			}
			keys = append(keys, string(it.Key[len(base):]))
		}
		return nil
	})
	return keys, err
}

// eachStep calls step with the keys that follow base, some at a time, until none is left. step
// returns how many of them it has dealt with, which is at least one.
func eachStep(
	ctx context.Context, n *kv.Node, base string, step func([]string) (int, error),
) error {
	for after := ""; ; {
		keys, err := nextKeys(ctx, n, base, after)
		if err != nil || len(keys) == 0 {
			return err
		}
		passed, err := step(keys)
		if err != nil {
			return err
		}
		after = keys[passed-1]
	}
}

// eachID is eachStep for records and marks, whose keys end with an ID.
func eachID(ctx context.Context, n *kv.Node, base string, step func([]coreKey) (int, error)) error {
	return eachStep(ctx, n, base, func(keys []string) (int, error) { return step(idsOf(keys)) })
}

func idsOf(stored []string) []coreKey {
	ids := make([]coreKey, len(stored))
	for i, id := range stored {
		ids[i] = coreKey{keypart.Untagged(id)}
	}
	return ids
}

// visit calls f with the records of some IDs, as far as they exist. It stops early if tx has
// written much, and returns how many IDs it has passed.
func (t *table) visit(tx *kv.Tx, ids []coreKey, f func(schema, *record) error) (int, error) {
	_, s, err := t.withSchema(tx, t.keys.Record(ids[0].text))
	if err != nil {
		return 0, err
	}
	var records []*record
	began := tx.Room()
	for i := range ids {
		if hasWrittenMuch(tx, began, 8*stepSize) {
			return max(i, 1), nil
		}
		if len(records) == 0 {
			if records, err = t.readMany(tx, ids[i:min(i+readAtOnce, len(ids))]); err != nil {
				return 0, err
			}
		}
		if records[0] != nil {
			if err := f(s, records[0]); err != nil {
				return 0, err
			}
		}
		records = records[1:]
	}
	return len(ids), nil
}

// hasWrittenMuch reports whether tx has written stepBytes since it had some room, or has written or
// read more than a number of keys. A run that is spoiled has no room, and fails anyway.
func hasWrittenMuch(tx *kv.Tx, had kv.Room, keys int) bool {
	room := tx.Room()
	return had.WriteBytes-room.WriteBytes > stepBytes || had.Writes-room.Writes > keys ||
		had.Keys-room.Keys > keys
}

// passedOver is the error of a record that must not hold up the others of its step.
type passedOver struct{ cause error }

func (e passedOver) Error() string { return e.cause.Error() }

// stepResult is what the last run of a step has done. A lost run leaves nothing in it, because that
// may have seen an outdated record, or one that was never committed.
type stepResult struct {
	passed, changed int
	unfit           []error // of the records that were passed over
}

// step is visit in a transaction of its own. f says whether it has changed a record.
func (t *table) step(
	ctx context.Context, n *kv.Node, ids []coreKey, f func(*kv.Tx, schema, *record) (bool, error),
) (stepResult, error) {
	var done stepResult
	err := transact(ctx, n, func(tx *kv.Tx) (err error) {
		done = stepResult{}
		done.passed, err = t.visit(tx, ids, func(s schema, rec *record) error {
			changed, err := f(tx, s, rec)
			if e, ok := errors.AsType[passedOver](err); ok {
				done.unfit = append(done.unfit, e.cause)
				return nil
			} else if changed {
				done.changed++
			}
			return err
		})
		return err
	})
	if err != nil {
		return stepResult{}, err
	}
	return done, nil
}

// reindex brings the entries of a record up to date, in all indexes that this program knows. The
// value stays as it is. about names the index that needs it, or is empty for all. In the others it
// then computes only the keys that are missing or marked.
func (t *table) reindex(tx *kv.Tx, s schema, old *record, about string) error {
	v, err := t.decode(old)
	if err == nil && old.Version <= t.options.Version {
		err = t.checkID(old, v) // kvctl takes back a change that stays marked
	}
	if err != nil {
		return err
	}
	next := *old
	c := change{table: t, id: coreKey{old.ID}, old: old, upkeep: true, about: about}
	next.Indexed, err = c.listings(s, func(x *index) []string { return x.keysOf(v) })
	if err != nil {
		return err
	}
	return namingRecords(t.write(tx, s, old, &next))
}
