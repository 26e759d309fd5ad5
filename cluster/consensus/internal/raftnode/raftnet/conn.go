package raftnet

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/transport"
)

type netAddr serverid.Address

func (netAddr) Network() string  { return "hessonite" }
func (a netAddr) String() string { return string(a) }

// conn is a net.Conn over a stream. It carries a stream of bytes, in frames of any size.
type conn struct {
	s    transport.Stream
	of   *Layer
	rest transport.Frame // the frame that Read is returning
	at   int
	done chan struct{}
	once sync.Once

	readBy, writeBy atomic.Pointer[time.Time]
}

func newConn(s transport.Stream, of *Layer) *conn {
	c := &conn{s: s, of: of, done: make(chan struct{})}
	of.mu.Lock()
	of.conns[c] = struct{}{}
	cut := of.cut
	of.mu.Unlock()
	if cut {
		_ = c.Close()
	}
	return c
}

// maxChunk is the most bytes that one frame carries.
const maxChunk = 64 << 10

func (c *conn) deadline(t *time.Time) (context.Context, context.CancelFunc) {
	if t == nil || t.IsZero() {
		return context.WithCancel(context.Background())
	}
	return sched.WithTimeout(context.Background(), time.Until(*t), c.of.env.Delay)
}

func timedOut(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return os.ErrDeadlineExceeded
	}
	return err
}

func (c *conn) Read(p []byte) (int, error) {
	for c.at == len(c.rest.Body) {
		c.rest.Release()
		c.rest, c.at = transport.Frame{}, 0
		ctx, cancel := c.deadline(c.readBy.Load())
		f, err := c.s.Recv(ctx)
		cancel()
		if err != nil {
			return 0, timedOut(err)
		}
		c.rest = f
		if err := c.of.env.CheckPeer(c.s.Peer().ID); err != nil {
			return 0, err
		}
	}
	n := copy(p, c.rest.Body[c.at:])
	c.at += n
	return n, nil
}

func (c *conn) Write(p []byte) (int, error) {
	if err := c.of.env.CheckPeer(c.s.Peer().ID); err != nil {
		return 0, err
	}
	n := 0
	for n < len(p) {
		if c.of.mute() {
			return n, errSilent
		}
		chunk := append([]byte(nil), p[n:min(n+maxChunk, len(p))]...) // the stream owns it
		ctx, cancel := c.deadline(c.writeBy.Load())
		err := c.s.Send(ctx, transport.Frame{Body: chunk})
		cancel()
		if err != nil {
			return n, timedOut(err)
		}
		n += len(chunk)
	}
	return n, nil
}

func (c *conn) Close() error {
	c.once.Do(func() {
		close(c.done)
		c.of.mu.Lock()
		defer c.of.mu.Unlock()
		delete(c.of.conns, c)
	})
	return c.s.Close()
}

func (c *conn) LocalAddr() net.Addr { return netAddr(c.of.self) }
func (c *conn) RemoteAddr() net.Addr {
	p := c.s.Peer()
	return netAddr(serverid.ID(p.ID).At(p.Addr))
}

func (c *conn) SetDeadline(t time.Time) error {
	c.readBy.Store(&t)
	c.writeBy.Store(&t)
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.readBy.Store(&t)
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.writeBy.Store(&t)
	return nil
}
