package main

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/examples/redisserver/internal/resp"
)

const (
	acceptPause    = 100 * time.Millisecond // after a client could not be accepted
	goodbyeTimeout = 3 * time.Second        // for a client to take its last answer
)

// client is a connection. Its commands run one after the other, in a goroutine of its own.
type client struct {
	resp.Writer
	conn     net.Conn
	requests *resp.Reader
	s        *server
	id       int64
	name     string
	since    time.Time
	known    bool // has given the password, or needs none
	readonly bool // READONLY: replicas may answer
	closing  bool // after QUIT
	blocked  bool // in a command that waits

	libName, libVersion string
	showing             sync.Mutex
	shown               profile

	multi    *transaction // nil outside of MULTI
	watching watchedKeys
	draft    *draft // on which the command runs; nil: on the node

	ctx      context.Context // of the command that runs: ends when it has taken too long
	cancel   atomic.Pointer[context.CancelFunc]
	busy     resp.Busy
	activity activity
	hangUp   func() bool // takes back that it is to end with the server

	pipeline pipeline
	counts   counts     // since it last waited
	buf      []byte     // a value on its way out
	wrote    kv.Version // by the last write; of one that changed nothing what it has seen
	version  kv.Version // the last one that was written
	writes   []kv.WriteOption
	word     [32]byte // the command's name in lower case
	said     [32]byte // the last one, as it came
	last     *command // and what it means
}

// serveClients answers clients until ctx ends, and then lets them go.
func (s *server) serveClients(ctx context.Context) error {
	end := context.AfterFunc(ctx, func() { s.clients.Close() })
	defer end()
	var watching sync.WaitGroup
	defer watching.Wait()
	stop := make(chan struct{})
	defer close(stop)
	watching.Go(func() { s.watchdog.run(stop, s.cfg.timeout) })
	watching.Go(func() { s.stats.measure(stop) })
	defer s.conns.Wait()
	defer s.cancel() // commands that still wait end, and reads too
	defer s.dismiss()
	for {
		conn, err := s.clients.Accept()
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		case err != nil: // out of file descriptors, most likely
			s.log.Error("a client could not be accepted", "error", err)
			select {
			case <-time.After(acceptPause):
			case <-ctx.Done():
			}
			continue
		case s.stats.connected.Load() >= int64(s.cfg.maxClients):
			s.stats.rejected.Add(1)
			_ = conn.SetWriteDeadline(time.Now().Add(acceptPause))
			_, _ = io.WriteString(conn, "-ERR max number of clients reached\r\n")
			conn.Close()
			continue
		}
		s.stats.connected.Add(1)
		s.stats.connections.Add(1)
		s.conns.Go(func() {
			defer s.stats.connected.Add(-1)
			s.newClient(conn).serve()
		})
	}
}

func (s *server) newClient(conn net.Conn) *client {
	c := &client{s: s, conn: conn, id: s.nextID.Add(1), since: time.Now(),
		known: s.cfg.password == ""}
	c.Writer = resp.NewWriter(conn, &c.busy, &s.stats.sent)
	c.requests = resp.NewReader(conn)
	c.writes = []kv.WriteOption{kv.WriteVersion(&c.wrote)}
	if s.cfg.clustered() {
		c.writes = append(c.writes, kv.LocalOnly())
	}
	c.arm()
	c.publish()
	return c
}

// arm gives the client a context for its commands.
func (c *client) arm() {
	ctx, cancel := context.WithCancel(c.s.ctx)
	c.ctx = ctx
	c.cancel.Store(&cancel)
}

// disarm ends the context.
func (c *client) disarm() { (*c.cancel.Load())() }

// serve runs the client's commands, one after the other, until either end leaves.
func (c *client) serve() {
	c.begin()
	defer c.end()
	for c.turn() {
	}
}

// begin comes before the first turn, end behind the last.
func (c *client) begin() {
	c.hangUp = context.AfterFunc(c.s.ctx, func() {
		_ = c.conn.SetReadDeadline(time.Now())
		_ = c.conn.SetWriteDeadline(time.Now().Add(goodbyeTimeout))
	})
	c.s.watchdog.add(c)
}

func (c *client) end() {
	c.disarm()
	c.s.watchdog.remove(c)
	c.hangUp()
	c.conn.Close()
}

// turn reads once, and answers; false if that was the end.
func (c *client) turn() bool {
	if c.s.leaving.Load() != staying {
		c.waitForMore()
	}
	return c.requests.Receive() == nil && c.answer()
}

// answer carries the commands out that have come, and sends what it answers; false if that was the
// end. Who waits for what is missing of a command has the answers to those before it.
func (c *client) answer() (goesOn bool) {
	for !c.closing && c.Err == nil && c.s.ctx.Err() == nil {
		args, err := c.requests.Command(!c.known)
		if err != nil {
			c.settle()
			c.Fail("ERR " + err.Error())
			c.closing = true
			break
		}
		if args == nil {
			break
		}
		c.counts.commands++
		if c.later(args) {
			continue
		}
		c.settle()
		c.run(args)
		if cap(c.buf) > resp.KeptBuffer {
			c.buf = nil
		}
	}
	c.settle()
	c.count()
	return c.Flush() == nil && !c.closing && c.s.ctx.Err() == nil &&
		(c.s.leaving.Load() != whenItCan || c.requests.Buffered() > 0)
}

// noteVersion keeps what the last write wrote, for WAIT: one that changed nothing, or failed, takes
// nothing back.
func (c *client) noteVersion() {
	now, last := c.wrote, c.version
	if !now.IsZero() && (now.Group() != last.Group() || now.Epoch() > last.Epoch() ||
		now.Epoch() == last.Epoch() && now.LSN() > last.LSN()) {
		c.version = now
	}
}

// timed runs what may take no longer than -timeout.
func (c *client) timed(f func()) {
	n, before := c.busy.Begin(0)
	f()
	if !c.busy.End(n, before) { // it took too long: the next command gets another context
		c.arm()
	}
}

// watched runs a command that may wait for long, and answers nothing meanwhile: ctx ends too when
// the client hangs up. (It is not noticed of one that sends more.) f must not answer.
func (c *client) watched(f func(ctx context.Context)) {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	c.blocked = true
	c.count()
	c.s.stats.blocked.Add(1)
	defer func() {
		c.blocked = false
		c.s.stats.blocked.Add(-1)
	}()
	_ = c.Flush()
	var looking sync.WaitGroup
	if c.requests.Buffered() == 0 {
		looking.Go(func() {
			if err := c.requests.ReadMore(); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
				cancel()
			}
		})
	}
	f(ctx)
	_ = c.conn.SetReadDeadline(time.Now()) // ends the look
	looking.Wait()
	if c.s.ctx.Err() == nil {
		_ = c.conn.SetReadDeadline(time.Time{})
	}
}

func (c *client) run(args [][]byte) {
	cmd := c.find(args[0])
	switch {
	case cmd == nil:
		c.reject(nil, unknownCommand(args))
	case len(args) < cmd.min() || cmd.arity > 0 && len(args) != cmd.arity:
		c.reject(cmd, wrongNumber(cmd.name))
	case !c.known && !cmd.anybody:
		c.reject(cmd, "NOAUTH Authentication required.")
	case cmd.subs != nil && cmd.subs.check(args) != "":
		c.reject(cmd, cmd.subs.check(args))
	case cmd.first != cmd.last && c.s.cfg.clustered() && !oneSlot(cmd.keys(args)):
		c.reject(cmd, crossSlot)
	case c.multi != nil && cmd.inMulti != atOnce:
		c.timed(func() { c.enqueue(cmd, args) })
	case cmd.slow:
		cmd.run(c, args)
	default:
		c.timed(func() { cmd.run(c, args) })
	}
	if cmd != nil && cmd.write {
		c.noteVersion()
	}
}

// find looks a command up, without an allocation. Most clients say the same word again.
func (c *client) find(name []byte) *command {
	if len(name) > len(c.word) {
		return nil
	}
	if c.last != nil && string(name) == string(c.said[:len(c.last.name)]) {
		return c.last
	}
	word := c.word[:len(name)]
	for i, b := range name {
		if 'A' <= b && b <= 'Z' {
			b += 'a' - 'A'
		}
		word[i] = b
	}
	cmd := commands[string(word)]
	if cmd != nil {
		c.last = cmd
		copy(c.said[:], name)
	}
	return cmd
}

func unknownCommand(args [][]byte) string {
	var b strings.Builder
	for _, a := range args[1:] {
		if b.Len() > 128 {
			break
		}
		fmt.Fprintf(&b, "'%.128s' ", a)
	}
	return fmt.Sprintf("ERR unknown command '%.128s', with args beginning with: %s",
		resp.Clean(args[0]), resp.Clean([]byte(b.String())))
}

func oneSlot(keys [][]byte) bool {
	first := cluster.KeySlot(keys[0])
	for _, k := range keys[1:] {
		if cluster.KeySlot(k) != first {
			return false
		}
	}
	return true
}

// password compares in constant time.
func (c *client) password(given []byte) bool {
	a, b := sha256.Sum256(given), sha256.Sum256([]byte(c.s.cfg.password))
	return subtle.ConstantTimeCompare(a[:], b[:]) == 1
}

// reads are the options of a read by this client.
func (c *client) reads() []kv.ReadOption {
	switch {
	case !c.s.cfg.clustered():
		return nil
	case c.readonly && !c.s.sendsOn.Load():
		return c.s.readStale
	}
	return readHere
}

var readHere = []kv.ReadOption{kv.LocalOnly()}
