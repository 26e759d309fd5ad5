package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/hessonite/kv/internal/wait"
)

// This file is the accepting end. Anybody can connect. Until a dialler has said which node it is,
// and proved it where TLS is used, it costs no more than a place at the gate, for at most
// HandshakeTimeout.

// acceptLoop accepts connections until the listener is closed.
func (t *tcpTransport) acceptLoop() {
	var failures logLimit
	for {
		raw, err := t.listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			if !t.pause(err, &failures) {
				return
			}
			continue
		}
		raw = newSocket(raw, t.delays.poller)
		raw.SetDeadline(time.Now().Add(t.stretch(t.o.HandshakeTimeout, "")))
		e := t.gate.enter(raw)
		select {
		// This succeeds at once, or when the connection that had to go has gone.
		case t.slots <- struct{}{}:
		case <-t.ctx.Done():
			raw.Close()
			return
		}
		t.count.handshakes.Add(1)
		t.running.Go(func() { t.receive(e) })
	}
}

// pause waits after a failure to accept, which most likely means that file descriptors ran out.
// That passes, but not at once. pause returns false when the transport is closed.
func (t *tcpTransport) pause(err error, limit *logLimit) bool {
	t.count.acceptFailed.Add(1)
	if more, ok := limit.allow(); ok {
		t.o.Logger.Error("cannot accept connections", "addr", t.addr, "error", err, "more", more)
	}
	return wait.Sleep(t.ctx, 50*time.Millisecond) == nil
}

// receive admits a connection, or closes it.
func (t *tcpTransport) receive(e *entrant) {
	err := t.admit(e)
	refused := err != nil && t.ctx.Err() == nil
	var reason Refusal
	if err != nil {
		reason = refusalReason(err)
		if !t.gate.pass(e) {
			reason = RefusedCrowded
		}
		if refused {
			t.count.refused[reason].Add(1) // before the unknown peer can notice
		}
		e.raw.Close()
	}
	t.count.handshakes.Add(-1)
	<-t.slots
	// kvhost.Attach connects and leaves, to see whether the host listens.
	isProbe := reason == RefusedLeft && t.o.localDir() != ""
	if refused && !isProbe {
		t.refusals.log(t.o.Logger, e.raw.RemoteAddr(), reason, err)
	}
}

// admit performs the accepting end's part of the handshake, and starts the handler.
func (t *tcpTransport) admit(e *entrant) error {
	interrupted := context.AfterFunc(t.ctx, func() { e.raw.SetDeadline(time.Unix(1, 0)) })
	s, err := t.greet(e)
	stopped := interrupted()
	if err != nil {
		return err
	}
	if !stopped {
		t.leave(s.peer, s.proto)
		return ErrClosed
	}
	e.raw.SetDeadline(time.Time{})
	if !s.start(true) {
		t.leave(s.peer, s.proto)
		return ErrClosed
	}
	t.count.accepted.Add(1)
	t.dialledBy(s.peer, e.raw.RemoteAddr())
	if !t.handlers.start(s.proto, s) {
		s.Close() // the handler was removed a moment ago
	}
	return nil
}

// greet reads the hello and answers it. An error tells why the dialler was refused.
func (t *tcpTransport) greet(e *entrant) (*tcpStream, error) {
	conn, taken, err := t.secureServer(e.raw)
	if err != nil {
		return nil, err
	}
	s := t.newStream(e.raw, conn, "")
	payload, err := readHandshake(io.MultiReader(bytes.NewReader(taken), s.reader.r))
	if err != nil {
		if errors.Is(err, errSpeaksTLS) {
			turnAway(conn, answerInvalid, err)
		}
		return nil, t.greetingError(err)
	}
	a := answer{maxFrame: uint32(t.o.MaxFrame), idle: t.o.IdleTimeout, node: t.o.NodeID}
	h, refusal := decodeHello(payload)
	if refusal != nil {
		a.code = answerInvalid
	} else {
		a.code, a.version, refusal = t.judge(h, conn)
	}
	if refusal == nil && !t.gate.pass(e) {
		t.leave(h.peer(), h.proto)
		return nil, errCrowded
	}
	if refusal != nil {
		a.text = refusal.Error()
	}
	_, err = conn.Write(a.encode())
	if refusal != nil {
		return nil, refusal
	}
	if err != nil {
		t.leave(h.peer(), h.proto)
		return nil, err
	}
	s.proto = h.proto
	s.settle(h.peer(), h.maxFrame, h.idle)
	return s, nil
}

// turnAway tells an unidentified dialler that only one of the two ends uses TLS, which is most
// likely an operator's mistake. The dialler learns nothing else.
func turnAway(raw net.Conn, code answerCode, why error) {
	a := answer{code: code, text: why.Error()}
	raw.Write(a.encode())
}

// errCrowded is the error for a connection that was about to be admitted when the gate had already
// removed it.
var errCrowded = errors.New("it gave way to a newer connection: raise MaxHandshakes if it " +
	"came from a node")

// greetingError adds a reason to the error of reading a hello. After a TLS handshake with mutual
// authentication, the first read is also where a dialler learns that its certificate was refused,
// and where this end receives the dialler's alert.
func (t *tcpTransport) greetingError(err error) error {
	switch {
	case errors.Is(err, errSpeaksTLS):
		return refuse(RefusedTLS, err)
	case errors.Is(err, errForeign):
		return refuse(RefusedForeign, err)
	case errors.Is(err, ErrCorrupt), errors.Is(err, ErrTooLarge):
		return refuse(RefusedMalformed, err)
	}
	if remote := (*net.OpError)(nil); t.tls != nil && errors.As(err, &remote) && remote.Op == "remote error" {
		return refuse(RefusedTLS, err)
	}
	return err
}

// judge decides whether a hello is accepted. If it is, the stream has been counted by enter.
func (t *tcpTransport) judge(h hello, conn net.Conn) (answerCode, uint16, error) {
	version, common := chooseVersion(t.versions[0], t.versions[1], h)
	switch {
	case !common:
		return answerVersion, 0, refuse(RefusedVersion, fmt.Errorf("%w: %q speaks %d to %d, "+
			"%q speaks %d to %d: upgrade the older one, as docs/tasks/operate.md says",
			ErrVersion, h.node, h.oldest, h.newest, t.o.NodeID, t.versions[0], t.versions[1]))
	case h.cluster != t.o.ClusterID:
		return answerWrongCluster, 0, refuse(RefusedWrongCluster, fmt.Errorf("%w: %q is of %q, %q of %q",
			ErrWrongCluster, h.node, h.cluster, t.o.NodeID, t.o.ClusterID))
	case h.want != "" && h.want != t.o.NodeID:
		return answerWrongPeer, 0, refuse(RefusedWrongPeer, fmt.Errorf("%w: %q asked for %q, this is %q", ErrWrongPeer, h.node, h.want, t.o.NodeID))
	}
	if err := t.identify(conn, h.node); err != nil {
		if errors.Is(err, ErrWrongCluster) {
			return answerWrongCluster, 0, refuse(RefusedWrongCluster, err)
		}
		return answerWrongPeer, 0, refuse(RefusedWrongPeer, err)
	}
	if !t.handlers.serves(h.proto) {
		return answerNoHandler, 0, refuse(RefusedNoHandler, fmt.Errorf("%w: %q, asked for by %q", ErrNoHandler, h.proto, h.node))
	}
	if err := t.enter(h.peer(), h.proto); err != nil {
		return answerBusy, 0, refuse(RefusedFull, err)
	}
	return answerOK, version, nil
}
