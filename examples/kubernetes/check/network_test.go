//go:build pods && linux

package check

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

const (
	gateway    = "10.244.0.1"
	resolvConf = "nameserver " + gateway + "\noptions ndots:5\n" +
		"search " + domain + " svc.cluster.local cluster.local nodes.example\n"
)

// ip runs commands of ip(8) in the network namespace of the calling thread.
func ip(commands ...string) error {
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("ip %q: %w: %s", commands, err, out)
	}
	return nil
}

// network routes between the pods, and is their name server.
type network struct {
	mu     sync.Mutex
	names  map[string]netip.Addr
	cached map[question]answer
}

// Each asker has a cache of its own, as if each reached another instance of the name server.
type question struct{ asker, name string }

type answer struct {
	addr  netip.Addr
	until time.Time
}

func newNetwork(t *testing.T) *network {
	// What is sent to a pod that is gone vanishes: no reset, and no ICMP.
	must(t, ip("link set lo up", "addr add "+gateway+"/32 dev lo",
		"route add blackhole 10.244.0.0/16"))
	must(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
	conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.ParseIP(gateway), Port: 53})
	must(t, err)
	n := &network{names: map[string]netip.Addr{}, cached: map[question]answer{}}
	var wg sync.WaitGroup
	wg.Go(func() { n.serve(t, conn) })
	t.Cleanup(func() { conn.Close(); wg.Wait() })
	return n
}

// publish gives a name its address. With the zero address the name does not exist.
func (n *network) publish(name string, addr netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.names[name+"."+domain+"."] = addr
}

func (n *network) lookUp(q question) netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	if now := time.Now(); !now.Before(n.cached[q].until) {
		n.cached[q] = answer{n.names[q.name], now.Add(*dnsCache)}
	}
	return n.cached[q].addr
}

func (n *network) serve(t *testing.T, conn *net.UDPConn) {
	buf := make([]byte, 1500)
	for {
		size, from, err := conn.ReadFromUDP(buf)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(buf[:size]) != nil || len(m.Questions) != 1 {
			continue
		}
		m.Response, m.Authoritative, m.Additionals = true, true, nil
		q := m.Questions[0]
		if !strings.HasSuffix(q.Name.String(), ".cluster.local.") {
			t.Errorf("%s asks for %s, which a cluster would pass on to the public DNS", from, q.Name)
		}
		if addr := n.lookUp(question{from.IP.String(), q.Name.String()}); !addr.IsValid() {
			m.RCode = dnsmessage.RCodeNameError
		} else if q.Type == dnsmessage.TypeA {
			m.Answers = []dnsmessage.Resource{{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
				Body:   &dnsmessage.AResource{A: addr.As4()},
			}}
		}
		if b, err := m.Pack(); err == nil {
			_, _ = conn.WriteToUDP(b, from) // the asker may be gone
		}
	}
}
