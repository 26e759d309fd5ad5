package raftstore

import (
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"go.etcd.io/bbolt"
)

// failure is a write that failed.
type failure struct {
	err      error
	panicked bool // inside bbolt, which may then hold its lock for ever
}

// panicError is a panic as an error.
type panicError struct{ cause any }

func (c panicError) Error() string { return fmt.Sprint(c.cause) }

// CatchPanic calls bbolt and turns panics into errors. bbolt panics on pages that make no sense. A
// page of its mapped file that cannot be read raises a fault, which becomes a panic too.
func CatchPanic(call func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %w", ErrDamaged, panicError{cause})
		}
	}()
	return call()
}

// update runs one transaction. If it succeeds, keep applies the same change to the copy in memory.
func (s *Store) update(change func(writer) error, keep func()) error {
	s.writing <- struct{}{}
	defer func() { <-s.writing }()
	if f := s.broken.Load(); f != nil {
		return f.err
	}
	began := time.Now()
	s.began.Store(began)
	defer func() {
		s.writes = s.writes.With(time.Since(began))
		s.writeTime.Store(int64(s.writes.Median()))
		s.began.Store(time.Time{})
	}()
	err := CatchPanic(func() error {
		if err := s.BeforeWrite(); err != nil {
			return err
		}
		return s.db.Update(func(tx *bbolt.Tx) error {
			w := writer{tx}
			if err := errors.Join(change(w), w.putAll(s.takeNotes())); err != nil {
				return err
			}
			return w.seal()
		})
	})
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		keep()
		return nil
	}
	f := &failure{err: fmt.Errorf("%w: %w", ErrDisk, err),
		panicked: errors.As(err, new(panicError))}
	s.broken.Store(f)
	s.OnFailure(f.err) // before any caller learns of the failure
	return f.err
}

// WritingSince returns when the write that is under way began, or false if there is none.
func (s *Store) WritingSince() (time.Time, bool) {
	began := s.began.Load()
	return began, !began.IsZero()
}

// WriteTime returns how long a write usually takes.
func (s *Store) WriteTime() time.Duration { return time.Duration(s.writeTime.Load()) }

// SkipFlushes is for tests: with true, writes are not flushed.
func (s *Store) SkipFlushes(skip bool) { s.db.NoSync, s.db.NoGrowSync = skip, skip }
