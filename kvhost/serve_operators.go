package kvhost

import (
	"net"
	"net/http"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp"
)

// statusPath is where ServeOperators serves the status pages.
const statusPath = "/status"

// ServeOperators is [Serve] for an address that only operators reach. It also answers the pages of
// [kvhttp.Status] below /status/, from Open on. So they are there while the host waits for its
// peers, copies its data, or has lost the quorum. routes may be nil, and / then leads to the pages.
//
// The pages ask for no login. They show no keys and no values, but they show the names of tables
// and queues, the addresses of hosts, and error messages.
//
// The pages link to those of the other hosts. Unless Options.Node.StatusURL says otherwise, this
// host's link is plain HTTP to addr. If addr names no host, the link has that of the host's address
// in Options.Peers.
func ServeOperators(
	addr string, admin kvhttp.AdminOptions, routes func(*kv.Node) http.Handler,
) kv.Part {
	if routes == nil {
		routes = leadToStatus
	}
	p := newServePart(addr, admin, routes)
	p.status = func(n *kv.Node) http.Handler {
		return http.StripPrefix(statusPath, kvhttp.Status(n))
	}
	return p
}

func leadToStatus(*kv.Node) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/{$}", http.RedirectHandler(statusPath+"/", http.StatusFound))
	return mux
}

func isStatusPath(path string) bool {
	return path == statusPath || strings.HasPrefix(path, statusPath+"/")
}

// statusURL returns where a browser finds the part's status pages, or "" if that is not known.
// advertise is where the other hosts find this one.
func (p *servePart) statusURL(advertise string) string {
	host, port, err := net.SplitHostPort(p.addr)
	if p.status == nil || err != nil || port == "0" {
		return ""
	}
	peerHost, _, _ := net.SplitHostPort(advertise)
	isLoopback := func(host string) bool {
		return host == "localhost" || net.ParseIP(host).IsLoopback()
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = peerHost
	}
	// On the loopback address of another machine, a browser would find nothing, or the wrong host.
	if host == "" || isLoopback(host) && peerHost != "" && !isLoopback(peerHost) {
		return ""
	}
	return "http://" + net.JoinHostPort(host, port) + statusPath + "/"
}
