package transport

import (
	"context"
	"fmt"
	"sync"
)

// streamEnd holds what every stream has at one end, whatever carries it: the peer, and how far the
// stream has ended. Its owner has a lock for the fields that change.
type streamEnd struct {
	proto    Protocol
	peer     Peer
	readable chan struct{} // holds a token when there may be something to receive
	writable chan struct{} // holds a token when there may be space to send
	done     chan struct{} // closed when err is set

	// Under the owner's lock.
	err     error // what Send and Recv return from now on
	sendErr error // what Send returns while Recv can still return frames
	fin     bool  // CloseWrite was called
	eof     bool  // Recv has read the peer's CloseWrite
}

func newStreamEnd(p Protocol, peer Peer) streamEnd {
	return streamEnd{
		proto: p, peer: peer,
		readable: make(chan struct{}, 1), writable: make(chan struct{}, 1), done: make(chan struct{}),
	}
}

// Peer implements Stream.
func (e *streamEnd) Peer() Peer { return e.peer }

func (e *streamEnd) errorf(format string, args ...any) error {
	return fmt.Errorf("stream %q to %s: %w", e.proto, whom(e.peer), fmt.Errorf(format, args...))
}

// sendable returns why nothing can be sent any more, or nil. Under the owner's lock.
func (e *streamEnd) sendable() error {
	switch {
	case e.err != nil:
		return e.err
	case e.fin:
		return e.errorf("%w for writing", ErrClosed)
	}
	return e.sendErr
}

// put calls try under the owner's lock, each time that there may be space, until it has queued
// something. If gaveUp is true, err is the context's.
func (e *streamEnd) put(ctx context.Context, mu *sync.Mutex, try func() bool) (gaveUp bool, err error) {
	for {
		mu.Lock()
		err := e.sendable()
		queued := err == nil && try()
		mu.Unlock()
		if err != nil || queued {
			return false, err
		}
		select {
		case <-e.writable:
		case <-e.done:
		case <-ctx.Done():
			return true, ctx.Err()
		}
	}
}

// wake puts a token into a channel that holds one.
func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// whom returns a peer's name for errors. A peer that is dialled by its address alone has no ID yet.
func whom(p Peer) string {
	if p.ID == "" {
		return p.Addr
	}
	return fmt.Sprintf("%s at %s", p.ID, p.Addr)
}
