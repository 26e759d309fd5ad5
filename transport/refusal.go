package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Refusal is the reason for which a connection was refused.
type Refusal uint8

// Reasons for refusing a connection. New reasons are added at the end.
const (
	// RefusedCrowded: the connection gave way to a newer one, because MaxHandshakes connections
	// were in the handshake.
	RefusedCrowded Refusal = iota
	// RefusedSlow: the handshake took longer than HandshakeTimeout.
	RefusedSlow
	// RefusedLeft: the dialler hung up, or the connection broke.
	RefusedLeft
	// RefusedForeign: the dialler speaks another protocol, such as HTTP, or none.
	RefusedForeign
	// RefusedPlaintext: this end uses TLS, and the dialler does not.
	RefusedPlaintext
	// RefusedTLS: the TLS handshake failed, or the dialler uses TLS and this end does not.
	RefusedTLS
	// RefusedCertificate: the dialler showed no certificate, or one that is not valid now or was
	// issued by another authority.
	RefusedCertificate
	// RefusedMalformed: the dialler's first message was damaged or makes no sense.
	RefusedMalformed
	// RefusedVersion: the two ends have no protocol version in common.
	RefusedVersion
	// RefusedWrongCluster: the dialler, or its certificate, belongs to another cluster.
	RefusedWrongCluster
	// RefusedWrongPeer: the dialler asked for another node, or its certificate names another node
	// than it says it is.
	RefusedWrongPeer
	// RefusedNoHandler: this node does not serve the protocol, at least not now.
	RefusedNoHandler
	// RefusedFull: MaxConns or MaxPeerConns streams are already open.
	RefusedFull

	// RefusalReasons is the number of reasons.
	RefusalReasons = iota
)

// String returns the name of the reason, for logs and metrics. Names never change.
func (r Refusal) String() string {
	names := [RefusalReasons]string{"crowded", "slow", "left", "foreign", "plaintext", "tls", "certificate", "malformed", "version",
		"wrong cluster", "wrong peer", "no handler", "full"}
	if int(r) < len(names) {
		return names[r]
	}
	return "unknown"
}

// refusedError is an error with the reason of a refusal.
type refusedError struct {
	reason Refusal
	error
}

// Unwrap makes the cause visible to errors.Is.
func (e *refusedError) Unwrap() error { return e.error }

// refuse adds the reason of a refusal to an error.
func refuse(r Refusal, err error) error { return &refusedError{reason: r, error: err} }

// refusalReason returns why admission failed. A slow or broken connection counts as such, whichever
// step it failed in.
func refusalReason(err error) Refusal {
	var typed *refusedError
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return RefusedSlow
	case connectionLost(err):
		return RefusedLeft
	case errors.As(err, &typed):
		return typed.reason
	}
	return RefusedMalformed
}

// connectionLost reports whether err means that a connection ended, in whatever way.
func connectionLost(err error) bool {
	for _, e := range []error{io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, syscall.ECONNRESET, syscall.EPIPE, syscall.ETIMEDOUT} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// refusalLogEvery is the least time between two log lines for the same reason.
const refusalLogEvery = 10 * time.Second

// refusalLog writes at most one line for each reason every refusalLogEvery, so that unknown peers
// cannot fill the disk.
type refusalLog struct {
	mu     sync.Mutex
	limits [RefusalReasons]logLimit
}

func (l *refusalLog) log(to hclog.Logger, from net.Addr, reason Refusal, why error) {
	l.mu.Lock()
	more, ok := l.limits[reason].allow()
	l.mu.Unlock()
	if !ok {
		return
	}
	level := hclog.Warn
	if reason == RefusedNoHandler { // every host listens a moment before it serves
		level = hclog.Info
	}
	to.Log(level, "refused a connection", "from", from.String(), "reason", reason.String(),
		"error", why, "more", more)
}

// logLimit allows one line every refusalLogEvery.
type logLimit struct {
	last       time.Time
	suppressed int
}

// allow reports whether a line may be written, and how many were suppressed since the last one.
func (l *logLimit) allow() (suppressed int, ok bool) {
	now := time.Now()
	if !l.last.IsZero() && now.Sub(l.last) < refusalLogEvery {
		l.suppressed++
		return 0, false
	}
	suppressed = l.suppressed
	l.last, l.suppressed = now, 0
	return suppressed, true
}
