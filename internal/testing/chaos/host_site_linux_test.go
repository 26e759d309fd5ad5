package chaos

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hessonite/kv/internal/testing/testport"
)

// site is a fleet that runs hostProgram. As with real machines, all hosts use one port, and each
// has a name and an address of its own.
type site struct {
	*fleet
	arg     hostArg
	dns     *nameServer
	port    string
	names   []string     // of each host, from its next start on
	addrs   []netip.Addr // the same
	last    netip.Addr   // that was given out
	domains int          // that were given out
	clients *clients
	peers   int             // the first so many hosts
	cpus    []unix.CPUSet   // of each host; nil: all share all
	volumes map[int]*volume // of the hosts that have a file system of their own
}

// newSite prepares n hosts, all of them peers, and starts none. It fills in the Peers and the
// NameServer of arg.
func newSite(t testing.TB, n int, arg hostArg) *site {
	raceLog := watchRaces(t)
	s := &site{fleet: &fleet{t: t}, arg: arg, dns: newNameServer(t), peers: n}
	s.arg.NameServer = s.dns.conn.LocalAddr().String()
	s.last = netip.AddrFrom4([4]byte{127, byte(1 + rand.IntN(200)), byte(rand.IntN(256)), 0})
	_, s.port, _ = net.SplitHostPort(testport.Addr(t))
	dir := t.ArtifactDir()
	for range n {
		p := s.addProc(dir)
		p.arg.Host, p.raceLog = &s.arg, raceLog
	}
	s.newNames()
	s.newAddrs()
	s.clients = newClients(s.fleet)
	t.Cleanup(s.close)
	t.Cleanup(s.clients.end)
	return s
}

// watchRaces lets the test fail if a host reports a data race. It goes by files, because a process
// that is killed has no exit code. It returns how the names of these files must begin.
func watchRaces(t testing.TB) string {
	path := filepath.Join(t.TempDir(), "race")
	t.Cleanup(func() {
		files, err := filepath.Glob(path + ".*")
		must(t, err)
		for _, file := range files {
			text, err := os.ReadFile(file)
			must(t, err)
			for _, report := range strings.Split(string(text), "WARNING: DATA RACE")[1:] {
				// When a voter's address changes, hashicorp/raft 1.8.0 overwrites its ID with an
				// equal string, and reads it elsewhere without the lock.
				if strings.Contains(report, ":\n  github.com/hashicorp/raft.updateLastAppended()") {
					t.Log("a host has met the known race in hashicorp/raft")
				} else {
					t.Error("a host has a data race:", report)
				}
			}
		}
	})
	return path
}

// newNames gives each host a name that none has had. The old names resolve no more.
func (s *site) newNames() {
	s.dns.addrs.Clear()
	s.domains++
	s.names = nil
	for i := range s.procs {
		s.names = append(s.names, fmt.Sprintf("host-%d.site-%d.test", i+1, s.domains))
	}
}

// newAddrs gives each host an address that none has had.
func (s *site) newAddrs() {
	s.addrs = nil
	for range s.procs {
		s.last = s.last.Next()
		s.addrs = append(s.addrs, s.last)
	}
}

// start starts hosts at once. A name gets its new address only now, so hosts that were started
// earlier have found nobody under it, or the wrong host.
func (s *site) start(hosts ...int) {
	s.arg.Peers = nil
	for i, p := range s.procs {
		if addr := net.JoinHostPort(s.names[i], s.port); i < s.peers {
			s.arg.Peers = append(s.arg.Peers, p.id()+"="+addr)
		} else {
			p.arg.Advertise = addr
		}
	}
	errs := make([]error, len(s.procs))
	var wg sync.WaitGroup
	for _, i := range hosts {
		s.procs[i].arg.Addr = net.JoinHostPort(s.addrs[i].String(), s.port)
		s.dns.addrs.Store(s.names[i], s.addrs[i])
		wg.Go(func() {
			if errs[i] = s.launch(i); errs[i] == nil {
				s.clients.hostIsUp(i, time.Time{})
			}
		})
	}
	wg.Wait()
	must(s.t, errors.Join(errs...))
}

// launch starts a host on its processors. A process inherits those of the thread that starts it.
func (s *site) launch(i int) error {
	if v := s.volumes[i]; v != nil {
		return v.inside(s.procs[i].start)
	}
	if s.cpus == nil {
		return s.procs[i].start()
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var all unix.CPUSet
	if err := unix.SchedGetaffinity(0, &all); err != nil {
		return err
	}
	if err := unix.SchedSetaffinity(0, &s.cpus[i]); err != nil {
		return err
	}
	return errors.Join(s.procs[i].start(), unix.SchedSetaffinity(0, &all))
}

// disturb sends hosts a signal at once, whatever requests they have in their hands.
func (s *site) disturb(sig syscall.Signal, hosts ...int) {
	primary := s.primary()
	s.clients.burst()
	for _, i := range hosts {
		s.clients.hostIsDown(i, sig != syscall.SIGTERM, i == primary)
	}
	for _, i := range hosts {
		s.procs[i].signal(sig)
	}
}

// stop ends hosts at once. After SIGTERM they have to end without an error.
func (s *site) stop(sig syscall.Signal, hosts ...int) {
	s.disturb(sig, hosts...)
	for _, i := range hosts {
		p, cmd := s.procs[i], s.procs[i].cmd
		must(s.t, p.gone())
		if end := cmd.ProcessState; !end.Success() && (sig == syscall.SIGTERM || end.Exited()) {
			s.t.Errorf("%s was %v, and has ended with %v", p.id(), sig, end)
		}
	}
}

// await asks until the answer is nil. No host may end meanwhile.
func (s *site) await(what string, ask func() error) {
	s.t.Helper()
	end := time.Now().Add(time.Minute)
	for err := ask(); err != nil; err = ask() {
		for _, p := range s.procs {
			if p.ended() && p.cmd != nil { // otherwise the test has stopped it
				s.t.Fatalf("%s has ended by itself: %v", p.id(), p.cmd.ProcessState)
			}
		}
		if time.Now().After(end) {
			s.t.Fatalf("waited a minute for %s: %v", what, err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// ready waits for what a rolling update waits for, and no more.
func (s *site) ready() {
	for _, p := range s.procs {
		s.await(p.id()+" to be ready", func() error {
			return p.call("Ready", time.Second, new(int), askPatience)
		})
	}
}

// whole waits until each host has one vote and is one member, and no others are left over.
func (s *site) whole() {
	for _, p := range s.procs {
		s.await("the vote of "+p.id(), func() error {
			voters := new(int)
			if err := p.call("Voters", time.Second, voters, askPatience); err != nil {
				return err
			}
			st, err := p.state()
			if n := len(s.procs); err == nil && (!st.Votes || *voters != n || st.Members != n) {
				err = fmt.Errorf("%d voters, %+v", *voters, st)
			}
			return err
		})
	}
}

// hostThatIs finds the "primary", the "leader" of the voters, or an "other" host.
func (s *site) hostThatIs(role string) (host int) {
	s.await("a host that is "+role, func() error {
		for i, p := range s.procs {
			st, err := p.state()
			leads := st.Leader == p.id()
			is := map[string]bool{
				"primary": st.CanWrite, "leader": leads, "other": !st.CanWrite && !leads,
			}
			if err == nil && is[role] {
				host = i
				return nil
			}
		}
		return errors.New("there is none")
	})
	return host
}
