package kv

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/meter"
)

// RequestStats counts the requests of one sort. The [metrics] list the calls of each sort and the
// kinds of errors. Later releases may add to both.
//
// [metrics]: https://github.com/hessonite/kv/blob/main/docs/reference/metrics.md
type RequestStats struct {
	Op     string            // "read", "write" or "scan"
	Count  uint64            // requests that have begun
	Errors map[string]uint64 // requests that ended with an error, by kind; has every kind

	// Ended is the number of requests that have ended, and Seconds their total duration. Within
	// tells for some durations how many requests took no longer. While requests are both fast and
	// frequent, all three are unbiased estimates from a random sample.
	//
	// Scans are not timed, because the caller sets their pace. Their Within is nil.
	Ended   uint64
	Seconds float64
	Within  map[time.Duration]uint64
}

// Requests returns stats of the reads, writes and scans that were called on this node. Each call
// counts once, here, even if the node repeats or forwards it. The result belongs to the caller.
//
// The node begins to count at the first call of Requests. Package kvprom makes that call.
func (n *Node) Requests() []RequestStats {
	if n.meter.Load() == nil {
		n.meter.CompareAndSwap(nil, meter.New(kindOf))
	}
	m := n.meter.Load()
	return []RequestStats{
		requestStats("read", m.Sum(meter.Read)),
		requestStats("write", m.Sum(meter.Write)),
		requestStats("scan", m.Sum(meter.Scan)),
	}
}

func requestStats(op string, t meter.Totals) RequestStats {
	s := RequestStats{Op: op, Count: t.Count, Errors: map[string]uint64{},
		Ended: t.Ended, Seconds: t.Seconds, Within: t.Within}
	for i, kind := range errorKinds {
		s.Errors[kind.name] = t.Errors[i]
	}
	return s
}

// errorKinds are the keys of RequestStats.Errors. The first kind that matches counts. There
// may be up to meter.ErrorKinds.
var errorKinds = [...]struct {
	name    string
	matches func(error) bool
}{
	{"not_found", anyOf(ErrNotFound)},
	{"unconfirmed", anyOf(ErrUnconfirmed)}, // before its causes
	{"conflict", anyOf(ErrConflict)},
	{"overloaded", anyOf(ErrOverloaded)},
	{"no_owner", anyOf(ErrNoOwner)},
	{"moved", isMoved},
	{"fenced", anyOf(ErrFenced)},
	{"recovering", anyOf(ErrRecovering)},
	{"not_enough_replicas", anyOf(ErrNotEnoughReplicas)},
	{"full", anyOf(ErrFull)},
	{"storage", anyOf(ErrStorage)},
	{"version_gone", anyOf(ErrVersionGone)},
	{"closed", anyOf(ErrClosed)},
	{"invalid",
		anyOf(ErrInvalid, ErrEmptyKey, ErrTooLarge, ErrCrossGroup, ErrNotInteger, ErrOverflow)},
	{"deadline", anyOf(context.DeadlineExceeded)},
	{"canceled", anyOf(context.Canceled)},
	{"other", func(error) bool { return true }},
}

func anyOf(targets ...error) func(error) bool {
	return func(err error) bool {
		for _, target := range targets {
			if errors.Is(err, target) {
				return true
			}
		}
		return false
	}
}

func isMoved(err error) bool {
	_, inner := errors.AsType[*kverr.MovedError](err)
	_, outer := errors.AsType[*MovedError](err)
	return inner || outer
}

// kindOf returns the index in errorKinds for an error of this package or an inner one.
func kindOf(err error) (i int) {
	//nolint:errorlint // the most common error costs nothing
	for err != ErrNotFound && !errorKinds[i].matches(err) {
		i++
	}
	return i
}
