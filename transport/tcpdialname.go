package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
)

// This file dials a name: at the addresses that it has now, or else at those that it had last.

const (
	// slowLookUp is how long a look-up may take before the last addresses are tried.
	slowLookUp = 100 * time.Millisecond
	// lastAddrTimeout limits the wait for a connection to a last address. Nobody may be there any
	// more, and the next dial may find the name's new address.
	lastAddrTimeout = time.Second
	// nextAddrDelay is the head start of each address of a name before the next, as in package net.
	nextAddrDelay = 300 * time.Millisecond
)

func (t *tcpTransport) dialName(ctx context.Context, to Peer, p Protocol) (*tcpStream, error) {
	l := t.lookUp(to.Addr)
	slow := time.NewTimer(slowLookUp - time.Since(l.began))
	defer slow.Stop()
	select {
	case <-l.done:
	case <-slow.C:
	case <-ctx.Done():
	}
	var tried string
	if !l.succeeded() {
		last, node := t.book.last(to.Addr)
		known := Peer{ID: cmp.Or(to.ID, node), Addr: to.Addr}
		for _, addr := range last {
			if ctx.Err() != nil || l.succeeded() {
				break
			}
			s, err := t.dialLast(ctx, l, addr, known, p)
			if err == nil || errors.Is(err, ErrNoHandler) || errors.Is(err, ErrTooManyStreams) {
				return s, err // the right node has answered
			}
			// Only the text: a stranger at an old address says nothing about the peer.
			tried += fmt.Sprintf("; at its last address %s: %v", addr, err)
		}
	}
	if err := l.wait(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w%s", ErrUnreachable, err, tried)
	}
	raw, err := connectAny(ctx, l.addrs)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	return t.openNamed(ctx, raw, to, p)
}

func (l *lookUp) succeeded() bool {
	select {
	case <-l.done:
		return l.err == nil
	default:
		return false
	}
}

func (l *lookUp) wait(ctx context.Context) error {
	select {
	case <-l.done:
		return l.err
	case <-ctx.Done():
		return fmt.Errorf("the look-up of its name has not ended: %w", ctx.Err())
	}
}

// dialLast dials an address that a name had. It gives up as soon as the look-up finds only others.
func (t *tcpTransport) dialLast(
	ctx context.Context, l *lookUp, addr string, to Peer, p Protocol,
) (*tcpStream, error) {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watcher.Go(func() {
		if l.wait(ctx) == nil && !slices.Contains(l.addrs, addr) {
			cancel()
		}
	})
	d := net.Dialer{Timeout: t.stretch(lastAddrTimeout, to.ID)}
	raw, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return t.openNamed(ctx, raw, to, p)
}

// openNamed is open, and notes where the name has led.
func (t *tcpTransport) openNamed(
	ctx context.Context, raw net.Conn, to Peer, p Protocol,
) (*tcpStream, error) {
	s, err := t.open(ctx, raw, to, p)
	if err == nil {
		t.book.reached(s.peer, raw.RemoteAddr().String())
	}
	return s, err
}

// connectAny returns the first connection that one of the addresses accepts, or the first error.
func connectAny(ctx context.Context, addrs []string) (conn net.Conn, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	results := make(chan result)
	for running := 0; running > 0 || len(addrs) > 0; {
		var next <-chan time.Time
		if len(addrs) > 0 {
			go func(addr string) {
				c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
				results <- result{c, err}
			}(addrs[0])
			running++
			addrs = addrs[1:]
			next = time.After(nextAddrDelay)
		}
		select {
		case <-next:
		case r := <-results:
			running--
			switch {
			case r.err != nil:
				err = cmp.Or(err, r.err)
			case conn != nil:
				r.conn.Close()
			default:
				conn, addrs = r.conn, nil
				cancel()
			}
		}
	}
	if conn != nil {
		return conn, nil
	}
	return nil, err
}
