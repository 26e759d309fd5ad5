package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"

	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/localsock"
)

// This file reaches the host that runs in the directory of -dir, through its socket.

// localURL is where requests through the socket go. The host ignores the name.
const localURL = "http://localhost/admin"

// connectLocally returns a client whose one address is the path of the socket. The host admits it
// by its user ID, so it sends no token.
func connectLocally(c *console.Console) (*Client, error) {
	if c.HasAddrFlag() {
		return nil, console.Usagef("give only one of -addr and -dir")
	}
	dir := c.Dir()
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := localsock.Dial(ctx, dir, localsock.Admin)
		if errors.Is(err, localsock.ErrNobodyListens) {
			return nil, explainNoSocket(dir)
		}
		return conn, err
	}
	return &Client{
		addrs:     []string{localsock.Path(dir, localsock.Admin)},
		isLocal:   true,
		transport: &http.Transport{DialContext: dial, DisableKeepAlives: true},
	}, nil
}

func explainNoSocket(dir string) error {
	if _, err := os.Stat(dir); err != nil {
		return fmt.Errorf("-dir: %w", err)
	}
	return fmt.Errorf("%w, and this command needs one; start the service; if it runs, check that "+
		"-dir is its Options.Dir, or give -addr: a standalone node, a host with Options.NoSocket "+
		"and one of an earlier release have no socket", localsock.ErrNobodyListens)
}

// IsStopped reports whether -dir names a directory in which no host listens. A command that can
// work on the files then does so. Any other fault of the socket is left to the first request.
func IsStopped(ctx context.Context, c *console.Console) bool {
	if c.Dir() == "" {
		return false
	}
	return errors.Is(localsock.Probe(ctx, c.Dir(), localsock.Admin), localsock.ErrNobodyListens)
}

// urlOf returns the URL of the admin handler at one of the client's addresses.
func (cl *Client) urlOf(addr string) string {
	if cl.isLocal {
		return localURL
	}
	return addr
}
