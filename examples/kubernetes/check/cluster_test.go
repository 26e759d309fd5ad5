//go:build pods && linux

package check

import (
	"context"
	"net/http"
	"net/netip"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
)

const (
	proxyLag = time.Second     // for which a deleted pod still gets new connections
	longWait = 2 * time.Minute // for what takes seconds
)

// cluster does with the manifests what the kubelet, the controllers and kube-proxy would do.
type cluster struct {
	*manifests
	t       *testing.T
	dir     string
	net     *network
	started byte
	wg      sync.WaitGroup

	mu   sync.Mutex
	pods map[string]*pod // only the test's goroutine writes
}

func newCluster(t *testing.T) *cluster {
	m, err := parse(readAll(t))
	must(t, err)
	c := &cluster{manifests: m, t: t, dir: t.TempDir(), net: newNetwork(t), pods: map[string]*pod{}}
	// In memory, so that a disk that is busy or full does not decide the test.
	must(t, syscall.Mount("tmpfs", c.dir, "tmpfs", 0, "size=4g"))
	t.Cleanup(func() {
		c.wg.Wait()
		if logs, _ := filepath.Glob(filepath.Join(c.dir, "*.log")); t.Failed() {
			for _, name := range logs {
				t.Logf("%s:\n%s", filepath.Base(name), readFile(t, name))
			}
		}
		must(t, syscall.Unmount(c.dir, syscall.MNT_DETACH))
	})
	return c
}

func seconds[N int32 | int64](n N) time.Duration { return time.Duration(n) * time.Second }

// lasts reports whether ctx lasts for d. The processes live in real time.
func lasts(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

func (c *cluster) await(what string, done func() bool) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), longWait)
	defer cancel()
	for !done() {
		if c.t.Failed() || !lasts(ctx, 50*time.Millisecond) {
			for name, p := range c.pods {
				_, why, err := c.request(c.t.Context(), p, "GET", "/readyz", "")
				c.t.Log(name, why, err)
			}
			c.t.Fatal("gave up waiting for", what)
		}
	}
}

func (c *cluster) volume(name string) string { return filepath.Join(c.dir, "data-"+name) }

// create starts pods of the StatefulSet.
func (c *cluster) create(names ...string) {
	for _, name := range names {
		p := c.run(name, c.pod())
		c.net.publish(name+"."+c.peers.Name, p.addr)
		c.mu.Lock()
		c.pods[name] = p
		c.mu.Unlock()
		c.wg.Go(func() { c.watch(p) })
	}
}

// watch probes a pod until it ends. Whatever would make the kubelet restart it fails the test.
func (c *cluster) watch(p *pod) {
	alive := func(ok bool) bool {
		if !ok && !p.ending.Load() {
			c.t.Errorf("%s is not alive", p.name)
		}
		return ok
	}
	c.probe(p, c.container().StartupProbe, func(ok bool) bool { alive(ok); return false })
	c.wg.Go(func() { c.probe(p, c.container().LivenessProbe, alive) })
	c.probe(p, c.container().ReadinessProbe, func(ok bool) bool { p.ready.Store(ok); return true })
	alive(false)
}

// probe reports successes, and failures from the threshold on, for as long as report returns true.
func (c *cluster) probe(p *pod, probe *core.Probe, report func(ok bool) bool) {
	for failures := int32(0); ; {
		next := time.Now().Add(seconds(probe.PeriodSeconds))
		ctx, cancel := context.WithTimeout(p.running, seconds(probe.TimeoutSeconds))
		code, _, _ := c.request(ctx, p, "GET", probe.HTTPGet.Path, "")
		cancel()
		if failures++; code == http.StatusOK {
			failures = 0
		}
		decided := failures == 0 || failures >= probe.FailureThreshold
		if decided && !report(failures == 0) || !lasts(p.running, time.Until(next)) {
			return
		}
	}
}

// endpoints returns the pods behind the service for clients.
func (c *cluster) endpoints() (ready []*pod) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.pods {
		if p.ready.Load() && !p.unlisted.Load() {
			ready = append(ready, p)
		}
	}
	return ready
}

func (c *cluster) awaitReady() {
	c.t.Helper()
	c.await("all pods to be ready", func() bool { return len(c.endpoints()) == len(c.podNames()) })
}

// delete ends pods in good order: preStop, SIGTERM, and the rest of the grace period.
func (c *cluster) delete(names ...string) {
	end := time.Now().Add(seconds(*c.pod().TerminationGracePeriodSeconds))
	for _, name := range names {
		p := c.pods[name]
		c.wg.Go(func() {
			lasts(c.t.Context(), proxyLag)
			p.unlisted.Store(true)
		})
	}
	lasts(c.t.Context(), seconds(c.container().Lifecycle.PreStop.Sleep.Seconds))
	for _, name := range names {
		c.pods[name].signal(syscall.SIGTERM)
	}
	for _, name := range names {
		c.awaitSuccess(c.pods[name], time.Until(end))
		c.disconnect(c.pods[name])
	}
}

func (c *cluster) awaitSuccess(p *pod, limit time.Duration) {
	if lasts(p.running, limit) {
		c.t.Fatalf("%s has not ended in time", p.name)
	}
	if !p.cmd.ProcessState.Success() {
		c.t.Fatalf("%s: %v", p.name, p.cmd.ProcessState)
	}
}

// lose ends a pod with its node: no connection is closed, and it stays in the service.
func (c *cluster) lose(name string) {
	p := c.pods[name]
	p.lost.Store(true)
	c.disconnect(p)
	p.signal(syscall.SIGKILL)
	c.await(name+" to die", func() bool { return p.running.Err() != nil })
}

func (c *cluster) disconnect(p *pod) {
	must(c.t, ip("link del "+p.link))
	c.net.publish(p.name+"."+c.peers.Name, netip.Addr{})
}
