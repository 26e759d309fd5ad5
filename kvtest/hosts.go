package kvtest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/transport"
)

const (
	clusterName = "test"
	maxPeers    = 3
	// patience limits each wait of Hosts.
	patience = time.Minute
	// moment lets other goroutines get as far as they can. In a bubble that is certain.
	moment = time.Millisecond
)

// Hosts is a cluster of package kvhost within a test. The hosts are named n1, n2, …, and the
// methods take their index, from 0. They are what runs in production, with voters on Raft and data
// on Badger. The network is replaced, and most flushes are left out, because no test loses power.
//
// Host, Node, Len, Running and the methods for links, disks and clocks may be called from any
// goroutine. The others may end the test, so they must be called from the test's goroutine. An index that no
// host has panics.
type Hosts struct {
	// Network connects the hosts. It has more faults than the methods of Hosts offer.
	Network *transport.Network

	t     testing.TB
	setup *Cluster // what the options have asked for
	dir   string
	peers []string

	mu       sync.Mutex
	machines []*machine
}

// machine is what outlives the processes of a host.
type machine struct {
	id    string
	dir   string // "" for a worker
	disk  device
	clock atomic.Int64 // by how many nanoseconds its wall clock is ahead

	// Hosts.mu guards these. Only the test's goroutine changes them.
	host  *kvhost.Host        // the present or last process
	grace time.Duration       // of its parts
	end   transport.Transport // nil while the host does not run
}

// WithHostOptions makes NewHosts call f with the index and the options of a host, each time before
// the host is opened. f may change all options but Cluster, ID and Dir, and may wrap the Transport.
// The address of a host, as Peers needs it, is "mem://" followed by its ID. If the option is
// given several times, the functions are called in order.
//
// Set Parts to those of your service. Each host then starts them at each of its starts, and is
// ready only when they are. A part of kvhost.Serve is left out, because test hosts open no port.
func WithHostOptions(f func(i int, o *kvhost.Options)) Option {
	return func(c *Cluster, _ *[]cluster.Option) { c.configureHost = append(c.configureHost, f) }
}

// NewHosts opens a cluster of n hosts, and waits until all of them are ready. The first three are
// its peers. Each host has a directory below the test's temporary directory, and the default
// options of package kvhost. All hosts are closed when the test ends,
// whatever faults they have.
//
// It takes the options WithHostOptions, WithNetwork, and WithOptions for kvhost.Options.Node.
func NewHosts(t testing.TB, n int, opts ...Option) *Hosts {
	t.Helper()
	setup, copts := configured(t, opts)
	switch {
	case n < 1:
		t.Fatalf("kvtest.NewHosts with %d hosts: a cluster needs at least one", n)
	case setup.groups != 1:
		t.Fatal("kvtest.Split is an option of NewGroup; hosts split with kvhost.Options.Spread")
	case setup.open != nil || len(copts) > 0:
		t.Fatal("kvtest.NewHosts takes no option for the coordinator: hosts bring their own")
	}
	c := &Hosts{Network: setup.Network, t: t, setup: setup, dir: t.TempDir()}
	if c.Network == nil {
		c.Network = transport.NewNetwork()
	}
	for i := range min(n, maxPeers) {
		c.peers = append(c.peers, ID(i)+"="+address(ID(i)))
	}
	t.Cleanup(c.close)
	for i := range n {
		c.Start(i)
	}
	c.Ready()
	return c
}

func address(id string) string { return "mem://" + id }

func (c *Hosts) machine(i int) *machine {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.machines[i]
}

// Len returns the number of hosts and workers, running or not.
func (c *Hosts) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.machines)
}

// Host returns a host. After Kill or Stop that is the closed host, until it is started again.
func (c *Hosts) Host(i int) *kvhost.Host {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.machines[i].host
}

// Node returns the node of a host, through which any request may go. A restart makes a new one.
func (c *Hosts) Node(i int) *kv.Node { return c.Host(i).Node() }

// Running reports whether a host was neither killed nor stopped since it was last started.
func (c *Hosts) Running(i int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.machines[i].end != nil
}

// Add adds a host that is no peer, waits until it is ready, and returns its index. The host gets
// copies if the cluster has Spread, or when another host is drained or gone.
func (c *Hosts) Add() int {
	c.t.Helper()
	i := c.Len()
	c.Start(i)
	c.Ready(i)
	return i
}

// AddWorker adds a client host (a worker), which holds no data, waits until it is ready, and
// returns its index.
func (c *Hosts) AddWorker() int {
	c.t.Helper()
	i := c.Len()
	c.open(i, &machine{id: ID(i)})
	c.Ready(i)
	return i
}

// Start opens a host that does not run, with what its directory holds. Unlike Restart and Add, it
// does not wait until the host is ready. The index Len adds a host.
func (c *Hosts) Start(i int) {
	c.t.Helper()
	if i == c.Len() {
		c.open(i, &machine{id: ID(i), dir: filepath.Join(c.dir, ID(i))})
		return
	}
	switch m := c.machine(i); {
	case c.Running(i):
		c.t.Fatalf("start %s: it is running", m.id)
	case m.disk.hangs():
		c.t.Fatalf("start %s: it would wait for its disk for ever; call HealDisk first", m.id)
	default:
		c.open(i, m)
	}
}

func (c *Hosts) open(i int, m *machine) {
	c.t.Helper()
	end, err := c.Network.Listen(transport.MemoryOptions{
		NodeID: cluster.NodeID(m.id), ClusterID: clusterName, Addr: address(m.id),
	})
	if err != nil {
		c.t.Fatalf("start %s: %v", m.id, err)
	}
	o := kvhost.Options{Cluster: clusterName, ID: m.id, Peers: slices.Clone(c.peers), Transport: end}
	if m.dir != "" {
		o.Dir, o.Advertise = m.dir, end.Addr()
	}
	if f := c.setup.configure; f != nil {
		f(i, &o.Node)
	}
	for _, f := range c.setup.configureHost {
		f(i, &o)
	}
	o.Parts = slices.DeleteFunc(slices.Clone(o.Parts),
		func(p kv.Part) bool { return private.In[hook.Traits](p).Listens })
	m.disk.mount(&o)
	m.connectClock(&o)
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	h, err := kvhost.Open(ctx, o)
	if err != nil {
		_ = end.Close()
		c.t.Fatalf("start %s: %v", m.id, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	m.host, m.end, m.grace = h, end, hook.LongestGrace(o.Parts)
	if i == len(c.machines) {
		c.machines = append(c.machines, m)
	}
}

// Ready waits until some hosts are ready, as kvhost.Host.Ready defines it. Without an index it
// waits for all that run. The test fails after a minute, with the reason.
func (c *Hosts) Ready(hosts ...int) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if len(hosts) == 0 {
		for i := range c.Len() {
			if c.Running(i) {
				hosts = append(hosts, i)
			}
		}
	}
	for _, i := range hosts {
		if err := c.Host(i).Ready(ctx); err != nil {
			c.t.Fatal(err)
		}
	}
}

// Restart stops those of the hosts that run, starts all of them, and waits until they are ready.
// So calling it for one host after the other is a rolling restart. If most peers are down, name
// them in one call: none of them gets ready alone.
func (c *Hosts) Restart(i int, more ...int) {
	c.t.Helper()
	hosts := append([]int{i}, more...)
	for _, i := range hosts {
		c.Stop(i)
	}
	for _, i := range hosts {
		c.Start(i)
	}
	c.Ready(hosts...)
}

// takeOut marks a host as not running. It returns its transport, or nil if it did not run.
func (c *Hosts) takeOut(m *machine) (end transport.Transport) {
	c.mu.Lock()
	defer c.mu.Unlock()
	end, m.end = m.end, nil
	return end
}

// Stop closes a host in order, as a deployment does: its primaries hand over first. The test fails
// if Close returns an error, or takes a minute longer than the Grace of its workers. If Close gives
// up on a disk that a test has degraded, that is no failure: the process then ends, as it would in
// production, and the writes that hang are lost. Stop does nothing if the host does not run.
func (c *Hosts) Stop(i int) {
	c.t.Helper()
	m := c.machine(i)
	end := c.takeOut(m)
	if end == nil {
		return
	}
	sick := m.disk.isSick()
	job := wait.Start(m.host.Close)
	if limit := patience + m.grace; !job.Ends(limit) {
		c.t.Errorf("stop %s: Close has not returned within %v", m.id, limit)
	} else if err := job.Err(); err == nil {
		_ = end.Close()
		return
	} else if !sick || !errors.Is(err, kv.ErrDisk) {
		c.t.Errorf("stop %s: %v", m.id, err)
	}
	c.kill(m, end)
}

// Kill ends a host as kill -9 would. Its connections break, it tells nobody, and its directory
// stays as it is at that moment. Calls through the host fail, and a write that was under way is
// unconfirmed. Kill does nothing if the host does not run.
func (c *Hosts) Kill(i int) {
	c.t.Helper()
	m := c.machine(i)
	if end := c.takeOut(m); end != nil {
		c.kill(m, end)
	}
}

func (c *Hosts) kill(m *machine, end transport.Transport) {
	c.t.Helper()
	c.freeze(m)
	if m.dir == "" {
		m.bury(end)
		return
	}
	// Closing would tidy the directory up, so a copy takes its place.
	left := m.dir + "-left"
	err := dircopy.Copy(m.dir, left)
	m.bury(end)
	if err == nil {
		err = os.RemoveAll(m.dir)
	}
	if err == nil {
		err = os.Rename(left, m.dir)
	}
	if err != nil {
		c.t.Fatalf("keep what the death of %s leaves: %v", m.id, err)
	}
}

// LoseDisk kills a host if it runs, and replaces its disk by a sound and empty one.
func (c *Hosts) LoseDisk(i int) {
	c.t.Helper()
	c.Kill(i)
	c.HealDisk(i)
	if err := os.RemoveAll(c.machine(i).dir); err != nil {
		c.t.Fatalf("empty the disk of %s: %v", ID(i), err)
	}
}

// freeze cuts a host off from the network and from its disk, so that it changes nothing any more.
func (c *Hosts) freeze(m *machine) {
	c.Network.Kill(cluster.NodeID(m.id))
	m.disk.freeze()
	time.Sleep(moment) // writes that have begun end
}

// bury ends the goroutines of a frozen host. Its parts all close at once, because Close alone would
// go on serving for seconds while it looks for a successor.
func (m *machine) bury(end transport.Transport) {
	var closing sync.WaitGroup
	closing.Go(func() { _ = m.host.Close() })
	closing.Go(func() { _ = m.host.Coordinator().Close() })
	for _, n := range m.host.Nodes() {
		closing.Go(func() { _ = n.Close() })
	}
	time.Sleep(moment) // callers learn that their node is closed, and not that its disk has failed
	m.disk.unmount()
	closing.Wait()
	wait.ForGivenUp(m.host.Close())
	_ = end.Close()
}

// Drain moves the copies and the vote of a host to other hosts, and waits for that. The host may
// then stop for good. The test fails if there is no other host to take them: call Add first.
func (c *Hosts) Drain(i int) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	through := i
	for j := 0; j < c.Len() && !c.Running(through); j++ {
		through = j
	}
	if err := c.Host(through).Drain(ctx, ID(i)); err != nil {
		c.t.Fatal(err)
	}
}

// Primary waits until a running host is the primary for a key, and returns its index. Without
// Spread, one host is the primary for all keys. The test fails after a minute.
func (c *Hosts) Primary(key []byte) int {
	c.t.Helper()
	for began := time.Now(); time.Since(began) < patience; time.Sleep(5 * time.Millisecond) {
		for i := range c.Len() {
			if c.Running(i) && leadsSlot(c.Host(i), cluster.KeySlot(key)) {
				return i
			}
		}
	}
	c.t.Fatalf("no host has become the primary for %q within %v", key, patience)
	return -1
}

func leadsSlot(h *kvhost.Host, slot cluster.Slot) bool {
	g, _ := h.Coordinator().View().Owner(slot)
	return slices.ContainsFunc(h.Nodes(), func(n *kv.Node) bool {
		s := n.Status()
		return s.CanWrite && s.Group == g.ID
	})
}

func (c *Hosts) close() {
	var closing sync.WaitGroup
	for i := range c.Len() {
		m := c.machine(i)
		if end := c.takeOut(m); end != nil {
			closing.Go(func() {
				c.freeze(m)
				m.bury(end)
			})
		}
	}
	closing.Wait()
}
