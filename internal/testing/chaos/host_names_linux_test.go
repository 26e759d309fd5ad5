package chaos

import (
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"

	dns "golang.org/x/net/dns/dnsmessage"
)

// nameServer is a DNS server that knows only what the test tells it.
type nameServer struct {
	conn  net.PacketConn
	addrs sync.Map // netip.Addr by name
}

func newNameServer(t testing.TB) *nameServer {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(t, err)
	s := &nameServer{conn: conn}
	var wg sync.WaitGroup
	wg.Go(s.serve)
	t.Cleanup(func() {
		_ = conn.Close()
		wg.Wait()
	})
	return s
}

func (s *nameServer) serve() {
	buf := make([]byte, 1500)
	for {
		n, from, err := s.conn.ReadFrom(buf)
		if err != nil {
			return
		}
		var m dns.Message
		if m.Unpack(buf[:n]) != nil || len(m.Questions) != 1 {
			continue
		}
		m.Response, m.Authoritative, m.Additionals = true, true, nil
		q := m.Questions[0]
		if addr, ok := s.addrs.Load(strings.TrimSuffix(q.Name.String(), ".")); !ok {
			m.RCode = dns.RCodeNameError
		} else if q.Type == dns.TypeA {
			m.Answers = []dns.Resource{{
				Header: dns.ResourceHeader{Name: q.Name, Class: q.Class},
				Body:   &dns.AResource{A: addr.(netip.Addr).As4()},
			}}
		}
		if reply, err := m.Pack(); err == nil {
			_, _ = s.conn.WriteTo(reply, from) // the resolver asks again
		}
	}
}
