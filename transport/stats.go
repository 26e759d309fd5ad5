package transport

import (
	"sync/atomic"
	"time"
)

// Stats counts what a transport has done since it was created.
type Stats struct {
	Open              int64  // streams that are open now
	Dialled, Accepted uint64 // streams opened by this node, and by others
	// DialFailed counts dials that failed. Refused counts connections that were refused or lost in
	// the handshake.
	DialFailed, Refused uint64
	// FramesIn and FramesOut count data frames. BytesIn and BytesOut count all bytes that were read
	// from and written to streams, without the overhead of TLS. They include frame headers and
	// heartbeats. BytesIn also includes the peer's message in the handshake.
	FramesIn, FramesOut uint64
	BytesIn, BytesOut   uint64

	// RefusedFor splits Refused by reason: RefusedFor[RefusedSlow], and so on.
	RefusedFor [RefusalReasons]uint64
	// Handshakes is how many accepted connections are in the handshake now. The limit is
	// TCPOptions.MaxHandshakes.
	Handshakes int64
	// AcceptFailed counts connections that could not be accepted, most likely because file
	// descriptors ran out.
	AcceptFailed uint64
	// TLSReloaded counts how often changed TCPOptions.TLSFiles were loaded. TLSReloadFailed counts
	// how often they could not be loaded, so that the previous ones stay in use.
	TLSReloaded, TLSReloadFailed uint64
	// CertificateExpires is when the certificate in use expires, or one in its chain, if
	// that is earlier. It is zero without TLS, with a Secret, and if callbacks of TCPOptions.TLS
	// choose the certificate.
	CertificateExpires time.Time
	// Unprotected says why an unknown peer could pass for a node, as it can while the Secret
	// has the entry "plaintext". Otherwise it is empty.
	Unprotected string
}

// StatsProvider is implemented by transports that keep counts. The TCP transport does.
type StatsProvider interface {
	// Stats returns the current counts. It is safe for concurrent use.
	Stats() Stats
}

// counters collects Stats.
type counters struct {
	open                atomic.Int64
	dialled, accepted   atomic.Uint64
	dialFailed          atomic.Uint64
	refused             [RefusalReasons]atomic.Uint64
	handshakes          atomic.Int64
	acceptFailed        atomic.Uint64
	reloaded, badReload atomic.Uint64
	framesIn, framesOut atomic.Uint64
	bytesIn, bytesOut   atomic.Uint64
	expires             atomic.Value // a time.Time
	unprotected         string       // set before the transport starts
}

func (c *counters) stats() Stats {
	s := Stats{
		Open:    c.open.Load(),
		Dialled: c.dialled.Load(), Accepted: c.accepted.Load(),
		DialFailed: c.dialFailed.Load(),
		FramesIn:   c.framesIn.Load(), FramesOut: c.framesOut.Load(),
		BytesIn: c.bytesIn.Load(), BytesOut: c.bytesOut.Load(),
		Handshakes: c.handshakes.Load(), AcceptFailed: c.acceptFailed.Load(),
		TLSReloaded: c.reloaded.Load(), TLSReloadFailed: c.badReload.Load(),
		Unprotected: c.unprotected,
	}
	s.CertificateExpires, _ = c.expires.Load().(time.Time)
	for i := range c.refused {
		s.RefusedFor[i] = c.refused[i].Load()
		s.Refused += s.RefusedFor[i]
	}
	return s
}
