//go:build unix

package chaos

import (
	"context"
	"fmt"
	"net"
	"os/signal"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
)

// hostArg is what a deployment tells all its hosts alike.
type hostArg struct {
	Peers      []string
	NameServer string
	Archive    string // a directory; "": none

	Spread, SyncAlways  bool
	SplitFloor          int64
	GoneAfter, Patience time.Duration
	CommitDelay         time.Duration // makes the disks of its nodes slow
}

// hostProgram is all that a service needs besides its own work.
func hostProgram(a childArg, log hclog.Logger) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	node := kv.Options{Patience: a.Host.Patience, Sync: kv.SyncNever}
	if a.Host.SyncAlways {
		node.Sync = kv.SyncAlways
	}
	if d := a.Host.CommitDelay; d > 0 {
		private.Of(&node).Disk.Commit = func() error { time.Sleep(d); return nil }
	}
	if len(a.Host.Peers) == 0 {
		return standaloneProgram(ctx, a, log)
	}
	h, err := kvhost.Open(ctx, kvhost.Options{
		Cluster: group, ID: a.ID, Listen: a.Addr, Dir: a.dataDir(), Peers: a.Host.Peers,
		Logger:    log,
		Advertise: a.Advertise, Spread: a.Host.Spread, SplitFloor: a.Host.SplitFloor,
		GoneAfter: a.Host.GoneAfter, Node: node,
	})
	if err != nil {
		return err
	}
	var archive sync.WaitGroup
	if a.Host.Archive != "" {
		store := kvarchive.Dir(a.Host.Archive)
		archive.Go(func() { _ = kvarchive.Run(ctx, h.Node(), store, kvarchive.Options{}) })
	}
	parts := &child{node: h.Node(), coord: h.Coordinator()}
	work(ctx, &hostService{service: service{parts}, host: h}, a.Control)
	archive.Wait()
	return h.Close()
}

// standaloneProgram is the same service before it has peers.
func standaloneProgram(ctx context.Context, a childArg, log hclog.Logger) error {
	n, err := kv.Open(ctx, kv.Options{Dir: a.dataDir(), Logger: log, Sync: kv.SyncNever})
	if err != nil {
		return err
	}
	work(ctx, &hostService{service: service{&child{node: n}}}, a.Control)
	return n.Close()
}

// runHost runs the program as on a machine whose only name server is that of the test. Errors
// of look-ups still name the server of resolv.conf, which is never asked.
func runHost(a childArg, log hclog.Logger) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "udp", a.Host.NameServer)
	}
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: dial}
	log.Info("the process begins", "listen", a.Addr)
	if err := hostProgram(a, log); err != nil {
		fail(err)
	}
}

// work takes requests until ctx ends, and finishes those that it has, as http.Server.Shutdown does.
// It does not wait for Ready.
func work(ctx context.Context, s *hostService, addr string) {
	defer offer(addr, s).Close()
	<-ctx.Done()
	s.open.Lock()
}

// hostService is what the parent can ask of a host.
type hostService struct {
	service
	host *kvhost.Host
	open sync.RWMutex // shared by requests, and taken for good when the work ends
	load load
	mark atomic.Pointer[kv.Position]
}

// callEvery is the time between two requests. None waits for another, so a pause of the cluster
// meets requests at each of its moments.
const callEvery = 40 * time.Millisecond

// The kinds of Call.
const (
	callSet     = "Set"
	callSetOnce = "Set with Once"
	callAdd     = "Add"
	callAddOnce = "Add with Once"
	callGet     = "Get"
	callGetLin  = "Get with Linearizable"
)

// Call is one call of the library. A Set stores its key as the value, and an Add adds 1.
type Call struct {
	Kind, Key string
	ID        kv.RequestID
}

// Call makes the call once, with a context of askPatience.
func (s *hostService) Call(c Call, r *Result) error {
	if !s.open.TryRLock() {
		return errDown
	}
	defer s.open.RUnlock()
	ctx, cancel := context.WithTimeout(context.Background(), askPatience)
	defer cancel()
	read := func(v []byte, err error) { r.Value = string(v); r.set(err) }
	added := func(sum int64, err error) { read(strconv.AppendInt(nil, sum, 10), err) }
	switch n, key := s.h.node, []byte(c.Key); c.Kind {
	case callSet:
		r.set(n.Set(ctx, key, key))
	case callSetOnce:
		r.set(n.Set(ctx, key, key, kv.Once(c.ID)))
	case callAdd:
		added(n.Add(ctx, key, 1))
	case callAddOnce:
		added(n.Add(ctx, key, 1, kv.Once(c.ID)))
	case callGet:
		read(n.Get(ctx, key))
	case callGetLin:
		read(n.Get(ctx, key, kv.Linearizable()))
	default:
		return fmt.Errorf("call %q", c.Kind)
	}
	return nil
}

// Ready is the readiness probe.
func (s *hostService) Ready(timeout time.Duration, _ *int) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return s.host.Ready(ctx)
}

// Voters counts the voters of the cluster.
func (s *hostService) Voters(timeout time.Duration, n *int) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	voters, err := s.host.Coordinator().Voters(ctx)
	*n = len(voters)
	return err
}
