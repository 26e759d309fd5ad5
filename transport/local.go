package transport

import (
	"context"
	"fmt"
	"net"

	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/internal/localsock"
	"github.com/hessonite/kv/internal/private"
)

// This file runs the TCP transport's protocol over the Unix socket of a lone host, for package
// kvhost. The operating system decides who may connect. So there is no TLS, whatever the
// environment says.

// localLink is the private part of TCPOptions.
type localLink = private.Part[localsock.Link]

// localDir returns the directory of the lone host, or "" for a transport over TCP.
func (o *TCPOptions) localDir() string { return private.Of(o).Dir }

// localTransport dials the lone host's socket, whatever address it is given.
type localTransport struct{ *tcpTransport }

// newLocal starts a transport that has the address addr. It accepts nothing before AcceptFrom.
func newLocal(addr string, o TCPOptions) localTransport {
	t := &tcpTransport{o: o.withDefaults(), versions: [2]uint16{oldestVersion, newestVersion}}
	t.addr = addr
	t.o.client = addr == ""
	t.delays.meter = sched.NewMeter()
	t.delays.poller = sched.NewPoller(t.delays.meter)
	t.start(nil)
	return localTransport{t}
}

// AcceptFrom makes the transport accept connections, until the listener or the transport is closed.
// The host opens its socket only when it has locked its directory, long after it has started the
// transport. It may call AcceptFrom once, before Close.
func (t localTransport) AcceptFrom(l net.Listener) {
	t.listener = l
	t.running.Go(t.acceptLoop)
}

// CheckAddr implements AddrChecker.
func (localTransport) CheckAddr(string) error { return nil }

// dialLocal opens a stream through the lone host's socket.
func (t *tcpTransport) dialLocal(ctx context.Context, to Peer, p Protocol) (*tcpStream, error) {
	raw, err := localsock.Dial(ctx, t.o.localDir(), localsock.Host)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrUnreachable,
			localsock.Path(t.o.localDir(), localsock.Host), err)
	}
	return t.open(ctx, raw, to, p)
}
