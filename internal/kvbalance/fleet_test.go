//go:build heavy

package kvbalance_test

import (
	"context"
	"errors"
	"flag"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/hessonite/kv/internal/kvbalance"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

const goneAfter = 10 * time.Second

// fleet is a cluster of hosts with real nodes, each with its Run. The first three are the peers.
type fleet struct {
	*kvtest.Cluster
	t         *testing.T
	placement cluster.Placement
	dir       string // "" in memory
	machines  [10]atomic.Pointer[machine]
	copied    atomic.Int64 // bytes that new members have read
}

// machine is one process. It implements Local.
type machine struct {
	f         *fleet
	configure func(*kv.Options)
	dead      atomic.Bool
	full      atomic.Bool
	stop      func()

	mu    sync.Mutex
	nodes map[cluster.NodeID]*kv.Node
	ends  map[cluster.NodeID]transport.Transport
	steps []Step
	err   error
}

func newFleet(t *testing.T, p cluster.Placement) *fleet {
	f := &fleet{t: t, placement: p}
	if flag.Lookup("disk").Value.String() == "true" {
		f.dir = t.TempDir()
	}
	f.Cluster = tc.New(t, 0, kvtest.WithCoordinator(cluster.WithAutoFailover(true)))
	t.Cleanup(func() {
		for i := range f.machines {
			f.kill(i)
		}
	})
	return f
}

func (f *fleet) start(hosts ...int) {
	for _, i := range hosts {
		f.startWith(i, func(*kv.Options) {})
	}
}

func (f *fleet) startWith(i int, configure func(*kv.Options)) *machine {
	m := &machine{f: f, configure: configure, nodes: map[cluster.NodeID]*kv.Node{},
		ends: map[cluster.NodeID]transport.Transport{}}
	dirs, _ := filepath.Glob(filepath.Join(f.dir, HostName(i)+"#*"))
	for _, dir := range append(dirs, HostName(i)) {
		_, err := m.Open(tc.Within(f.t, time.Minute), cluster.NodeID(filepath.Base(dir)))
		tc.Must(f.t, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	m.stop = func() { cancel(); tc.Must(f.t, <-done) }
	f.machines[i].Store(m)
	go func() {
		done <- Run(ctx, m, Options{ID: HostName(i), Coordinator: m.line(), Name: "test",
			Peers: []string{HostName(0), HostName(1), HostName(2)}, Placement: f.placement,
			GoneAfter: goneAfter,
			Observe: func(steps []Step, err error) {
				m.mu.Lock()
				defer m.mu.Unlock()
				m.steps, m.err = steps, err
			}})
	}()
	return m
}

// kill ends a host, and nobody is told.
func (f *fleet) kill(i int) {
	m := f.machines[i].Swap(nil)
	if m == nil {
		return
	}
	m.dead.Store(true)
	m.stop()
	for id := range m.nodes {
		f.Network.Kill(id)
	}
	for id, n := range m.nodes {
		_, _ = n.Close(), m.ends[id].Close()
	}
}

func (m *machine) Nodes() []*kv.Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.nodes))
}

func (m *machine) node(id cluster.NodeID) *kv.Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.nodes[id]
}

func (m *machine) Open(ctx context.Context, id cluster.NodeID) (*kv.Node, error) {
	if n := m.node(id); n != nil {
		return n, nil
	}
	end := m.f.Network.Node(id)
	o := kv.Options{ID: string(id), Transport: end, Coordinator: m.line(), MinInSync: 2,
		LagTimeout: 2 * time.Second, SyncBytesPerSecond: 1 << 20}
	if m.f.dir != "" {
		o.Dir = filepath.Join(m.f.dir, o.ID)
	}
	m.configure(&o)
	n, err := kv.Open(ctx, o)
	if err != nil {
		return nil, errors.Join(err, end.Close())
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.nodes[id], m.ends[id] = n, end
	return n, nil
}

func (m *machine) Retire(_ context.Context, id cluster.NodeID) error {
	m.mu.Lock()
	n, end := m.nodes[id], m.ends[id]
	delete(m.nodes, id)
	m.mu.Unlock()
	if _, _ = n.Close(), end.Close(); m.f.dir == "" {
		return nil
	}
	return os.RemoveAll(filepath.Join(m.f.dir, string(id)))
}

func (f *fleet) machine(host string) *machine {
	return f.machines[host[len(host)-1]-'0'].Load()
}

func (m *machine) Ask(_ context.Context, host string) (Report, error) {
	switch other := m.f.machine(host); {
	case other == nil:
		return Report{}, kv.ErrClosed
	case other.full.Load():
		return Measure(other.Nodes(), 0), nil
	default:
		return Measure(other.Nodes(), math.MaxInt64), nil
	}
}

type coordinator interface {
	cluster.Coordinator
	cluster.Keeper
	cluster.Knower
	cluster.LivenessReporter
}

// line is a machine's way to the coordinator. It checks what is proposed.
type line struct {
	coordinator
	m *machine
}

func (m *machine) line() line { return line{m.f.Coordinator.(coordinator), m} }

func (l line) View() cluster.View {
	return l.coordinator.View()
}

func (l line) Release(ctx context.Context, b cluster.Beat) error {
	if l.m.dead.Load() {
		return cluster.ErrClosed
	}
	return l.coordinator.Release(ctx, b)
}

func (l line) Propose(ctx context.Context, c cluster.Command) (cluster.View, error) {
	v := l.View()
	if l.m.dead.Load() {
		return v, cluster.ErrClosed
	}
	next, refused := v.Apply(c)
	if errors.Is(refused, cluster.ErrFeatureLevel) {
		l.m.f.t.Error(refused)
	}
	decided, err := l.coordinator.Propose(ctx, c)
	if err == nil && refused == nil {
		l.m.f.check(v, next, c)
	}
	return decided, err
}

func (f *fleet) check(v, next cluster.View, c cluster.Command) {
	switch c := c.(type) {
	case cluster.Confirm:
		m, _ := v.Groups[c.Group].Member(c.Member.Node)
		if at := f.machine(m.Node.Host()); m.Joining && at != nil && at.node(m.Node) != nil {
			f.copied.Add(at.node(m.Node).Status().Sync.ReadBytes)
		}
	case cluster.Leave, cluster.Split, cluster.Reset, cluster.Forget:
		for s := range cluster.Slot(cluster.NumShards) {
			old, _ := v.Owner(s * cluster.SlotsPerShard)
			now, _ := next.Owner(s * cluster.SlotsPerShard)
			if now.Version != old.Version &&
				CountHosts(now.InSync()) < min(CountHosts(old.InSync()), v.Placement.Copies) {
				f.t.Errorf("%s has cost a copy:\n%v\n%v", c.Name(), old, now)
				return
			}
		}
	}
}

// front is the node that clients use. Its host is never killed.
func (f *fleet) front() *kv.Node { return f.machines[0].Load().node("h00") }

func (f *fleet) plan(i int) ([]Step, error) {
	m := f.machines[i].Load()
	if m == nil {
		return nil, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.steps, m.err
}

func (f *fleet) until(what string, ok func(cluster.View) bool) {
	f.t.Helper()
	for began := time.Now(); !ok(f.Coordinator.View()); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > 4*time.Minute {
			for i := range f.machines {
				f.t.Log(f.plan(i))
			}
			f.t.Fatalf("in vain: %s\n%v", what, f.Coordinator.View())
		}
	}
}

// rest waits until the plan has been empty and the view the same for two rounds of reports.
func (f *fleet) rest() cluster.View {
	f.t.Helper()
	var last cluster.View
	since := time.Now()
	f.until("an empty plan", func(v cluster.View) bool {
		if steps, _ := f.plan(0); len(steps) > 0 || v.Version != last.Version {
			last, since = v, time.Now()
		}
		return time.Since(since) > 2500*time.Millisecond
	})
	for _, g := range last.Groups {
		if n := f.placement.Copies; len(g.Members) != n || CountHosts(g.InSync()) != n {
			f.t.Fatalf("at rest: %v", g)
		}
	}
	return last
}

func (f *fleet) drain(hosts ...int) {
	for _, i := range hosts {
		_, err := f.Coordinator.Propose(tc.Within(f.t, time.Minute), cluster.SetHost{
			Old: f.Coordinator.View().Hosts[HostName(i)],
			New: cluster.HostInfo{ID: HostName(i), Draining: true}})
		tc.Must(f.t, err)
	}
}

// load fills the cluster, and writes until verify is called, which looks for every write.
func (f *fleet) load(keys int) (verify func()) {
	tc.Fill(f.t, f.front(), "old", keys, 500)
	ctx, cancel := context.WithCancel(f.t.Context())
	var wg sync.WaitGroup
	f.t.Cleanup(wg.Wait)
	written := 0
	wg.Go(func() {
		for ; wait.Sleep(ctx, 100*time.Millisecond) == nil; written++ {
			key := tc.Key("new", written)
			err := f.front().Set(context.Background(), key, nil, kv.Once(kv.NewRequestID()))
			if err != nil {
				f.t.Errorf("set %s: %v", key, err)
			}
		}
	})
	return func() {
		f.t.Helper()
		cancel()
		wg.Wait()
		for prefix, want := range map[string]int{"old": keys, "new": written} {
			if n, err := f.front().Count(tc.Within(f.t, time.Minute), []byte(prefix)); n != want {
				f.t.Errorf("%d of %d %s keys: %v", n, want, prefix, err)
			}
		}
	}
}
