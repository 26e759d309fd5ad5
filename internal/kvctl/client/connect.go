package client

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/kvctl/console"
)

const dialTimeout = 5 * time.Second

// Connect returns a client by the flags and the environment. It dials nothing yet.
func Connect(c *console.Console) (*Client, error) {
	if c.Dir() != "" {
		return connectLocally(c)
	}
	if len(c.Addresses()) == 0 {
		return nil, console.Usagef("no address: give -addr, or set KVCTL_ADDR; on the machine of " +
			"a host, -dir with its directory will do")
	}
	config, err := c.TLSConfig()
	if err != nil {
		return nil, err
	}
	cl := &Client{}
	hasCert := len(config.Certificates) > 0
	for _, addr := range c.Addresses() {
		base, err := AdminURL(addr, hasCert || config.RootCAs != nil)
		if err != nil {
			return nil, console.Usagef("%w", err)
		}
		cl.addrs = append(cl.addrs, base)
	}
	cl.token, err = c.Token(hasCert)
	if err != nil {
		return nil, err
	}
	dial := c.Dial
	if dial == nil {
		dial = (&net.Dialer{Timeout: dialTimeout}).DialContext
	}
	// The token goes to no proxy, and follows no redirect. Each request dials anew: on an old
	// connection, a server that has gone would leave the outcome unknown.
	cl.transport = &http.Transport{DialContext: dial, DisableKeepAlives: true,
		TLSClientConfig: config, TLSHandshakeTimeout: GetTimeout}
	return cl, nil
}

// AdminURL completes an address. The token crosses a network unencrypted only after "http://".
func AdminURL(addr string, useTLS bool) (string, error) {
	if strings.ContainsAny(addr, "@?#") { // not printed: it may hold a secret
		return "", errors.New("an address takes no user, query or fragment")
	}
	full := addr
	bare := !strings.Contains(addr, "://")
	if bare {
		full = "https://" + addr
	}
	u, err := url.Parse(full)
	if err != nil || u.Hostname() == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return "", fmt.Errorf("the address %q is neither HOST:PORT nor an HTTP URL", addr)
	}
	if bare && !useTLS && (u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()) {
		u.Scheme = "http"
	}
	if u.Path == "" || u.Path == "/" { // browsers add the slash
		u.Path = "/admin"
	}
	return strings.TrimRight(u.String(), "/"), nil
}
