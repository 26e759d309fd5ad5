package consensus

import (
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"go.etcd.io/bbolt"
)

// What a voter writes to disk is a promise: whom it voted for, and which part of the log it has. If
// a write fails, nobody knows what the disk holds, and a repeated flush may succeed without having
// written anything. So the first failed write ends the voter. Others hear nothing from it any more,
// not even what it was about to send, and Raft is shut down. The process and the node go on, with a
// coordinator that is no voter. After a restart the voter continues with what the disk holds, which
// is all that it promised to anybody.

// failure is a write that failed.
type failure struct {
	err      error
	panicked bool // inside bbolt, which may then hold its lock for ever
}

// crashed is a panic as an error.
type crashed struct{ cause any }

func (c crashed) Error() string { return fmt.Sprint(c.cause) }

// guarded calls bbolt and turns panics into errors. bbolt panics on pages that make no sense. A
// page of its mapped file that cannot be read raises a fault, which becomes a panic too.
func guarded(call func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %w", ErrDamaged, crashed{cause})
		}
	}()
	return call()
}

// update runs one transaction. If it succeeds, keep applies the same change to the copy in memory.
func (s *store) update(change func(writer) error, keep func()) error {
	s.writing <- struct{}{}
	defer func() { <-s.writing }()
	if f := s.broken.Load(); f != nil {
		return f.err
	}
	s.began.Store(time.Now().UnixNano())
	defer s.began.Store(0)
	err := guarded(func() error {
		if err := s.before(); err != nil {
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
	f := &failure{err: fmt.Errorf("%w: %w", ErrDisk, err), panicked: errors.As(err, new(crashed))}
	s.broken.Store(f)
	s.broke(f.err) // before any caller learns of the failure
	return f.err
}

// loseDisk ends this voter because its disk has failed.
func (c *Coordinator) loseDisk(err error) {
	c.layer.silence()
	c.lostDisk.Store(&err)
	c.stop()
}

// diskFault returns ErrDisk once this voter's disk has failed. From then on this coordinator is no
// voter.
func (c *Coordinator) diskFault() error {
	if err := c.lostDisk.Load(); err != nil {
		return *err
	}
	return nil
}

// onlyVoterLost returns that error if no other voter exists that could decide.
func (c *Coordinator) onlyVoterLost() error {
	err := c.diskFault()
	if err == nil {
		return nil
	}
	for _, p := range c.known() {
		if p.ID != c.opts.ID {
			return nil
		}
	}
	return err
}
