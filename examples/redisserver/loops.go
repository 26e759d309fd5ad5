package main

import (
	"errors"
	"net"

	"github.com/hessonite/kv/examples/redisserver/internal/loop"
)

// openLoops starts the configured number of loops, if this system has a poller.
func (s *server) openLoops() error {
	for range s.cfg.clientLoops() {
		l, err := loop.Start(func(err error) {
			s.log.Error("clients cannot be served any more", "error", err)
		})
		switch {
		case errors.Is(err, errors.ErrUnsupported):
			return nil
		case err != nil:
			return err
		}
		s.loops = append(s.loops, l)
	}
	return nil
}

func (s *server) stopLoops() {
	for _, l := range s.loops {
		l.Stop()
	}
}

// addToLoop gives a connection to a loop. It returns false if no loop can take the connection.
func (s *server) addToLoop(conn net.Conn) bool {
	tcp, ok := conn.(*net.TCPConn)
	if !ok || len(s.loops) == 0 {
		return false
	}
	k, err := loop.Detach(tcp)
	if err != nil { // out of file descriptors, most likely
		s.log.Warn("a client has a goroutine of its own", "error", err)
		return false
	}
	c := s.newClient(k)
	c.socket = k
	end := func() {
		c.end()
		s.stats.connected.Add(-1)
		s.conns.Done()
	}
	s.conns.Add(1)
	c.begin()
	if err := s.loops[int(c.id)%len(s.loops)].Add(k, c.turn, end); err != nil {
		s.log.Error("a client could not be accepted", "error", err)
		end()
	}
	return true
}
