package steps

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
)

// This file has what the calls on a whole table share. They work in small transactions, each of
// which may be repeated, so that writers hardly wait and a failover does not end the call.

const (
	// Size is how many records one transaction looks at.
	Size = 4 * table.ReadAtOnce
	// Bytes is how much one transaction writes before it leaves the rest to the next.
	Bytes = 2 << 20
	// ScanSize is how many records a step takes if it scans them itself.
	ScanSize = 1000
	// ScanWrites ends such a step if its records have many keys.
	ScanWrites = 6000
	// stepPatience is how long a step is repeated while the store cannot serve it. A store that is
	// only overloaded gets overloadPatience, and pauses that grow to overloadPause.
	stepPatience     = time.Minute
	Pause            = 100 * time.Millisecond
	overloadPatience = 15 * time.Minute
	overloadPause    = 5 * time.Second
	// ProgressEvery is the time between two lines in the log about one call.
	ProgressEvery = 10 * time.Second
)

// IsTransient reports whether an error of a step usually passes by itself.
func IsTransient(err error) bool {
	return kv.Retryable(err) || errors.Is(err, kv.ErrUnconfirmed) ||
		errors.Is(err, kv.ErrConflict) || errors.Is(err, table.ErrBuilding)
}

// Persist calls f until it succeeds, fails for a reason that does not pass, or has failed for
// too long.
func Persist(ctx context.Context, f func() error) error {
	began := time.Now()
	served := began // when the store last worked; an overloaded one still serves others
	backoff := Pause
	unconfirmed := false // an earlier call may have written
	for {
		err := f()
		rest := Pause
		giveUp := served.Add(stepPatience)
		if errors.Is(err, kv.ErrOverloaded) {
			served = time.Now()
			backoff = min(2*backoff, overloadPause)
			rest = backoff/2 + rand.N(backoff/2)
			giveUp = began.Add(overloadPatience)
		}
		mayRetry := IsTransient(err) && !time.Now().After(giveUp)
		if !mayRetry || !Sleep(ctx, rest) {
			if unconfirmed {
				return kverr.AfterSteps(err)
			}
			return err
		}
		if errors.Is(err, kv.ErrUnconfirmed) {
			unconfirmed = true
		}
	}
}

// Progress tells the node's log how far a long call has got. A short call logs nothing.
type Progress struct {
	log         hclog.Logger
	began, last time.Time
	Count       int
}

// NewProgress begins the account of some work, such as "Load". args add to its lines.
func NewProgress(n *kv.Node, t *table.Table, work string, args ...any) *Progress {
	now := time.Now()
	fields := append([]any{"table", t.Name, "work", work}, args...)
	return &Progress{log: hook.NodeOf(n).Logger().With(fields...), began: now, last: now}
}

// Add counts records that are done, and logs a line if one is due.
func (p *Progress) Add(records int) {
	p.Count += records
	if time.Since(p.last) >= ProgressEvery {
		p.last = time.Now()
		p.logLine("work on a table goes on")
	}
}

// End logs that the work has ended, if Add has logged a line about it.
func (p *Progress) End() {
	if !p.last.Equal(p.began) {
		p.logLine("work on a table has ended")
	}
}

func (p *Progress) logLine(what string) {
	p.log.Info(what, "records", p.Count, "took", time.Since(p.began).Round(time.Second))
}

// Transact runs f in a transaction, which it repeats as Persist does.
func Transact(ctx context.Context, n *kv.Node, f func(*kv.Tx) error) error {
	return Persist(ctx, func() error { return n.Transact(ctx, f) })
}

// Sleep reports whether d has passed before ctx ended.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// WithShareOfDeadline returns a context that ends after d, or after half of the time that ctx has
// left.
func WithShareOfDeadline(
	ctx context.Context, d time.Duration,
) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		d = min(d, time.Until(deadline)/2)
	}
	return context.WithTimeout(ctx, d)
}

// RecoverAsError turns a panic into an ErrSchema. It is deferred in background work, where a panic
// of the table's functions would end the process, and again at each start.
func RecoverAsError(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("%w: panic: %v", table.ErrSchema, p)
	}
}

// NextKeys returns up to Size keys of the store that follow base+after, without base. The scan
// is linearizable: it waits for writers that have read an earlier schema, and are still committing.
func NextKeys(ctx context.Context, n *kv.Node, base, after string) (keys []string, err error) {
	err = Persist(ctx, func() error {
		keys = nil
		r := n.Reader(ctx, kv.Linearizable())
		scan := r.Scan([]byte(base), kv.KeysOnly(), kv.After([]byte(base+after)), kv.Limit(Size))
		for it, err := range scan {
			if err != nil {
				return err
			}
			keys = append(keys, string(it.Key[len(base):]))
		}
		return nil
	})
	return keys, err
}

// EachStep calls step with the keys that follow base, some at a time, until none is left. step
// returns how many of them it has dealt with, which is at least one.
func EachStep(
	ctx context.Context, n *kv.Node, base string, step func([]string) (int, error),
) error {
	after := ""
	for {
		keys, err := NextKeys(ctx, n, base, after)
		if err != nil {
			return err
		}
		if len(keys) == 0 {
			return nil
		}
		passed, err := step(keys)
		if err != nil {
			return err
		}
		after = keys[passed-1]
	}
}

// EachID is EachStep for records and marks, whose keys end with an ID.
func EachID(
	ctx context.Context, n *kv.Node, base string, step func([]table.Key) (int, error),
) error {
	return EachStep(ctx, n, base, func(keys []string) (int, error) { return step(IDsOf(keys)) })
}

// IDsOf returns the IDs for their stored texts, which may have a hash tag.
func IDsOf(stored []string) []table.Key {
	ids := make([]table.Key, len(stored))
	for i, id := range stored {
		ids[i] = table.Key{Text: keypart.Untagged(id)}
	}
	return ids
}

// Visit calls f with the records of some IDs, as far as they exist. It stops early if tx has
// written much, and returns how many IDs it has passed.
func Visit(
	tx *kv.Tx, t *table.Table, ids []table.Key, f func(format.Schema, *format.Record) error,
) (int, error) {
	_, s, err := t.WithSchema(tx, t.Keys.Record(ids[0].Text))
	if err != nil {
		return 0, err
	}
	var records []*format.Record
	began := tx.Room()
	for i := range ids {
		if HasWrittenMuch(tx, began, 8*Size) {
			return max(i, 1), nil
		}
		if len(records) == 0 {
			end := min(i+table.ReadAtOnce, len(ids))
			records, err = t.ReadMany(tx, ids[i:end])
			if err != nil {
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

// HasWrittenMuch reports whether tx has written Bytes since it had some room, or has written or
// read more than a number of keys. A run that is spoiled has no room, and fails anyway.
func HasWrittenMuch(tx *kv.Tx, had kv.Room, keys int) bool {
	room := tx.Room()
	return had.WriteBytes-room.WriteBytes > Bytes || had.Writes-room.Writes > keys ||
		had.Keys-room.Keys > keys
}

// SkipError is the error of a record that must not hold up the others of its step.
type SkipError struct{ Cause error }

func (e SkipError) Error() string { return e.Cause.Error() }

// Result is what the last run of a step has done. A lost run leaves nothing in it, because that
// may have seen an outdated record, or one that was never committed.
type Result struct {
	Passed, Changed int
	Unfit           []error // of the records that were passed over
}

// Run is Visit in a transaction of its own. f says whether it has changed a record.
func Run(
	ctx context.Context, n *kv.Node, t *table.Table, ids []table.Key,
	f func(*kv.Tx, format.Schema, *format.Record) (bool, error),
) (Result, error) {
	var done Result
	err := Transact(ctx, n, func(tx *kv.Tx) (err error) {
		done = Result{}
		done.Passed, err = Visit(tx, t, ids, func(s format.Schema, rec *format.Record) error {
			changed, err := f(tx, s, rec)
			if e, ok := errors.AsType[SkipError](err); ok {
				done.Unfit = append(done.Unfit, e.Cause)
				return nil
			}
			if err != nil {
				return err
			}
			if changed {
				done.Changed++
			}
			return nil
		})
		return err
	})
	if err != nil {
		return Result{}, err
	}
	return done, nil
}

// IsFinal reports whether a build has failed because of a record, and so would fail again.
func IsFinal(err error) bool {
	final := []error{
		table.ErrSchema, table.ErrTaken,
		kv.ErrInvalid, kv.ErrTooLarge, kv.ErrOverflow, kv.ErrNotInteger,
	}
	return slices.ContainsFunc(final, func(target error) bool { return errors.Is(err, target) })
}

// MaxIDsInError is how many keys an error lists, and how many IDs for each of them.
const MaxIDsInError = 100
