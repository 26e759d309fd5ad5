package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"strings"
	"time"
	"unicode"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
)

// TCPOptions configure a TCP transport. Only NodeID is required. A zero field selects the default
// that is named with it. The two ends of a stream may differ in everything except ClusterID: they
// agree on common values in the handshake.
type TCPOptions struct {
	// NodeID is the ID of the node that answers here, 1 to 255 bytes.
	NodeID cluster.NodeID
	// ClusterID separates clusters that can reach each other. Ends with different ClusterIDs refuse
	// each other (ErrWrongCluster). At most 255 bytes. "" is an ID like any other.
	ClusterID string
	// Advertise is the host:port that others dial. Default: the address on which the transport
	// listens, which must then name a host.
	Advertise string

	// Secret encrypts every connection with mutual TLS 1.3 among those who have it. Set at most one
	// of Secret, TLS and TLSFiles. With none of them, the secret is in the environment variable
	// HESSONITE_SECRET. If that is empty too, the transport listens and dials only on loopback: at
	// a loopback IP, or at "localhost".
	Secret Secret
	// TLS encrypts every connection with TLS 1.3 (or what its MinVersion asks for). The
	// configuration applies to both roles, server and client. It is copied when the transport is
	// created.
	//
	// Both ends must show a certificate with their NodeURI. A host name in the certificate is
	// verified only if ServerName is set. A dial that asks for no particular ID accepts any node of
	// the cluster that the authority certifies.
	//
	// Set ClientAuth to tls.RequireAndVerifyClientCert, and set ClientCAs and RootCAs. ListenTCP
	// refuses a configuration that verifies no dialler. For certificates that change while the node
	// runs, use TLSFiles, or GetCertificate and GetClientCertificate.
	TLS *tls.Config
	// TLSFiles encrypts every connection with mutual TLS 1.3. The certificates come from files,
	// which are read again when they change.
	TLSFiles TLSFiles

	// MaxFrame is the size limit, in bytes, of a frame that is sent or accepted, head and body
	// together. The smaller limit of the two ends applies. Keep it 1 MiB above your largest write.
	// Default: 65 MiB.
	MaxFrame int
	// QueueBytes and QueueFrames limit what each direction of a stream holds in memory at this end,
	// not counting one frame that is on its way to or from the socket. Defaults: 1 MiB and 1024.
	QueueBytes, QueueFrames int
	// MaxConns limits the streams that all peers together may have open to this node. MaxPeerConns
	// limits those of a single peer. Without TLS, a peer's claim about its ID is believed.
	// Streams of watches and backups are counted apart, up to the same limits, so that they cannot
	// take those that the cluster needs. So are the streams of all clients (NewTCPClient), up to
	// MaxConns. Defaults: 4096, and a quarter of MaxConns, but at least one.
	MaxConns, MaxPeerConns int
	// MaxHandshakes limits the connections that are in the handshake, and so what unknown peers can
	// cost: a goroutine and some 50 KiB each, or half a MiB for one that sends TLS messages of the
	// largest size. If there are more, the oldest connections of the host that has the most give
	// way. Default: 128.
	MaxHandshakes int

	// HandshakeTimeout limits the opening of a stream at both ends, from the connection to the
	// answer, however busily the other end sends. Default: DefaultHandshakeTimeout.
	HandshakeTimeout time.Duration
	// Heartbeat is how long this end sends nothing before it sends a heartbeat. It sends at least
	// three within the peer's IdleTimeout. Default: 1 s, but at most a third of IdleTimeout.
	Heartbeat time.Duration
	// IdleTimeout is how long the peer may be silent before the stream breaks. Keep it above the
	// node's LinkTimeout. Default: DefaultIdleTimeout.
	IdleTimeout time.Duration

	// Logger receives messages about refused connections (one line for each reason in ten seconds,
	// with the number of suppressed ones), failures to accept, reloaded certificates, and an
	// open port. Default: no log.
	Logger hclog.Logger

	//lint:ignore U1000 package private reaches it through its methods
	localLink

	client bool // see NewTCPClient
	// resolver is set by tests, in place of net.DefaultResolver.
	resolver interface {
		LookupIPAddr(ctx context.Context, host string) ([]net.IPAddr, error)
	}
}

// Validate returns everything that is wrong with the options, joined.
func (o *TCPOptions) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if n := len(o.NodeID); n == 0 || n > maxHandshakeName {
		bad("NodeID has %d bytes: give it 1 to %d", n, maxHandshakeName)
	}
	if n := len(o.ClusterID); n > maxHandshakeName {
		bad("ClusterID has %d bytes: at most %d", n, maxHandshakeName)
	}
	if o.Advertise != "" {
		if err := checkAddr(o.Advertise); err != nil {
			bad("Advertise: %w", err)
		}
	}
	if o.TLS != nil && o.TLSFiles != (TLSFiles{}) {
		bad("TLS and TLSFiles are both set: set one of them")
	}
	if o.Secret != "" && o.hasCertificates() {
		bad("Secret is set beside TLS or TLSFiles: set one of them")
	}
	if f := o.TLSFiles; f != (TLSFiles{}) && (f.CertFile == "" || f.KeyFile == "" || f.CAFile == "") {
		bad("TLSFiles needs CertFile, KeyFile and CAFile: it is %+v", f)
	}
	if int64(o.MaxFrame) > math.MaxInt32 {
		bad("MaxFrame is %d: at most %d", o.MaxFrame, math.MaxInt32)
	}
	for _, f := range []struct {
		name  string
		value int64
	}{
		{"MaxFrame", int64(o.MaxFrame)}, {"QueueBytes", int64(o.QueueBytes)}, {"QueueFrames", int64(o.QueueFrames)},
		{"MaxConns", int64(o.MaxConns)}, {"MaxPeerConns", int64(o.MaxPeerConns)}, {"MaxHandshakes", int64(o.MaxHandshakes)},
		{"HandshakeTimeout", int64(o.HandshakeTimeout)}, {"Heartbeat", int64(o.Heartbeat)}, {"IdleTimeout", int64(o.IdleTimeout)},
	} {
		if f.value < 0 {
			bad("%s is negative: leave it zero for the default", f.name)
		}
	}
	if full := o.withDefaults(); full.IdleTimeout < 3*minBeat || full.Heartbeat > full.IdleTimeout/2 {
		bad("Heartbeat %v and IdleTimeout %v: an idle time-out is at least %v and two heartbeats", full.Heartbeat, full.IdleTimeout, 3*minBeat)
	}
	return errors.Join(errs...)
}

// withDefaults returns a copy in which defaults replace the zero fields.
func (o *TCPOptions) withDefaults() TCPOptions {
	full := *o
	full.MaxFrame = orDefault(o.MaxFrame, defaultMaxFrame)
	full.QueueBytes = orDefault(o.QueueBytes, defaultQueueBytes)
	full.QueueFrames = orDefault(o.QueueFrames, defaultQueueFrames)
	full.MaxConns = orDefault(o.MaxConns, 4096)
	full.MaxPeerConns = orDefault(o.MaxPeerConns, max(full.MaxConns/4, 1))
	full.MaxHandshakes = orDefault(o.MaxHandshakes, 128)
	full.HandshakeTimeout = orDefault(o.HandshakeTimeout, DefaultHandshakeTimeout)
	full.IdleTimeout = orDefault(o.IdleTimeout, DefaultIdleTimeout)
	full.Heartbeat = orDefault(o.Heartbeat, min(defaultHeartbeat, full.IdleTimeout/3))
	if full.Logger == nil {
		full.Logger = hclog.NewNullLogger()
	}
	return full
}

func orDefault[T int | time.Duration](v, otherwise T) T {
	if v == 0 {
		return otherwise
	}
	return v
}

// checkAddr returns an error that tells why others could not dial an address, and how to write it.
func checkAddr(addr string) error {
	switch _, rest, url := strings.Cut(addr, "://"); {
	case url:
		rest, _, _ = strings.Cut(rest, "/")
		return fmt.Errorf("%q is a URL: write %s", addr, rest)
	case strings.ContainsRune(addr, ','):
		return fmt.Errorf("%q holds more than one address: give each an entry of its own", addr)
	case strings.ContainsFunc(addr, unicode.IsSpace):
		return fmt.Errorf("%q holds a blank: write host:port", addr)
	case len(addr) > maxHandshakeName:
		return fmt.Errorf("address of %d bytes: at most %d", len(addr), maxHandshakeName)
	}
	host, port, err := net.SplitHostPort(addr)
	switch i := strings.LastIndexByte(addr, ':'); {
	case err == nil:
	case strings.Contains(addr, "["), strings.Count(addr, ":") == 1:
		return fmt.Errorf("%q: %w: write host:port", addr, err)
	case i < 0, net.ParseIP(addr) != nil && net.ParseIP(addr[:i]) == nil:
		return fmt.Errorf("%q has no port: write %s", addr, net.JoinHostPort(addr, "port"))
	default:
		return fmt.Errorf("%q is an IPv6 address without brackets: write %s", addr, net.JoinHostPort(addr[:i], addr[i+1:]))
	}
	if isWildcard(host) {
		return fmt.Errorf("%q stands for all addresses of the host that dials it: name the host", addr)
	}
	if n, err := net.LookupPort("tcp", port); err != nil || n == 0 {
		return fmt.Errorf("%q: %q is no port that others can dial: write 1 to 65535", addr, port)
	}
	return nil
}

// isWildcard reports whether the host of an address stands for all addresses of a machine.
func isWildcard(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
