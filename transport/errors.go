package transport

import (
	"errors"
	"fmt"
)

// Errors of opening and using streams. Match them with errors.Is.
var (
	// ErrUnreachable means that nothing answers at that address, or not in time. It also means that
	// the TLS handshake failed, or that the peer accepts no more streams.
	ErrUnreachable = errors.New("peer unreachable")
	// ErrTooManyStreams means that the peer refuses a stream because of TCPOptions.MaxConns or
	// MaxPeerConns. It also matches ErrUnreachable.
	ErrTooManyStreams = fmt.Errorf("%w: too many streams", ErrUnreachable)
	// ErrWrongPeer means that another node answered than the one that was dialled, or that a
	// certificate names another node.
	ErrWrongPeer = errors.New("another node answered")
	// ErrWrongCluster means that the peer, or its certificate, belongs to another cluster.
	ErrWrongCluster = errors.New("peer of another cluster")
	// ErrSecret means that a Secret is malformed, that an address off loopback needs one, or that
	// the two ends have none in common. The error of a dial also matches ErrUnreachable.
	ErrSecret = errors.New("no shared secret")
	// ErrVersion means that the two ends have no protocol version in common.
	ErrVersion = errors.New("no common protocol version")
	// ErrNoHandler means that the peer does not serve that protocol, at least not now.
	ErrNoHandler = errors.New("peer does not serve the protocol")
	// ErrBroken means that the stream was cut, or that the peer went silent or violated the
	// protocol.
	ErrBroken = errors.New("stream broken")
	// ErrCorrupt means that a frame failed its checksum. The stream is broken.
	ErrCorrupt = errors.New("corrupt frame")
	// ErrTooLarge means that a frame exceeds the size limit of this end or of the peer.
	ErrTooLarge = errors.New("frame too large")
	// ErrClosed means that the transport or the stream was closed at this end.
	ErrClosed = errors.New("closed")
)

// kindError matches one of the errors above, and leaves out its text. That text may blame the peer,
// while the fault is in this end's certificate or secret.
type kindError struct {
	kind error
	text string
}

func (e *kindError) Error() string { return e.text }
func (e *kindError) Unwrap() error { return e.kind }

func withKind(kind error, format string, args ...any) error {
	return &kindError{kind, fmt.Sprintf(format, args...)}
}
