//go:build pods && linux

package check

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

var (
	dnsCache = flag.Duration("dnscache", 0, "for how long the name server repeats an old answer")
	image    = flag.String("image", "", "set by the test when it starts itself again")
)

// The main thread must stay in the router's namespace, because the pods find that by its ID.
func init() { runtime.LockOSThread() }

// Under load, pods are updated, lost and drained. No request fails, and no write is lost.
func TestPods(t *testing.T) {
	if *image == "" || os.Getpid() != 1 {
		isolate(t)
		return
	}
	syscall.Umask(0o022)
	c := newCluster(t)
	l := &load{cluster: c}
	c.create(c.podNames()...)
	c.awaitReady()
	l.during("rolling update", l.rollingUpdate)
	l.during("lost pod", l.lostPod)
	l.during("lost volume", l.lostVolume)
	l.during("drained node", l.drainedNode)
	l.verify()
	if !testing.Short() {
		l.lostMajority()
		l.during("after the recovery", func() {})
		l.verify()
	}
}

// isolate runs the test again in namespaces of its own. So it changes nothing on the machine,
// reaches no other, and leaves no process behind however it ends.
func isolate(t *testing.T) {
	cmd := exec.Command(os.Args[0], "-test.run=^TestPods$", "-test.v",
		fmt.Sprint("-test.short=", testing.Short()),
		"-image="+buildImage(t), "-dnscache="+dnsCache.String())
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS,
		Pdeathsig: syscall.SIGKILL,
	}
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	must(t, cmd.Run())
}

// settle waits until all pods are available.
func (l *load) settle() {
	l.awaitReady()
	lasts(l.t.Context(), l.minReady())
}

// minReady is minReadySeconds. That is there for the name server's cache, so it is cut to that.
func (c *cluster) minReady() time.Duration {
	return min(*dnsCache, seconds(c.set.Spec.MinReadySeconds))
}

func (l *load) rollingUpdate() {
	r := &rollout{cluster: l.cluster, replaced: map[string]bool{}, readySince: map[*pod]time.Time{}}
	must(l.t, runUpdate(l.t, l.manifests, r))
	if len(r.replaced) != len(l.podNames()) {
		l.t.Errorf("update.sh has replaced only %v", r.replaced)
	}
}

// The pod stays away until the readiness probes of the others have had time to give up.
func (l *load) lostPod() {
	name, probe := l.primary(), l.container().ReadinessProbe
	l.lose(name)
	lasts(l.t.Context(), seconds(probe.PeriodSeconds*probe.FailureThreshold+probe.TimeoutSeconds))
	l.create(name)
	l.settle()
}

func (l *load) lostVolume() {
	name := l.primary()
	l.lose(name)
	must(l.t, os.RemoveAll(l.volume(name)))
	l.create(name)
	l.settle()
}

// The pod finds no node at first. The others serve only if the one with the new volume votes.
func (l *load) drainedNode() {
	name := l.primary()
	l.delete(name)
	lasts(l.t.Context(), seconds(l.container().ReadinessProbe.PeriodSeconds)) // two leases
	l.awaitWrites()
	l.create(name)
	l.settle()
}

// lostMajority takes the steps of docs/tasks/deploy.md. The survivor is a replica.
func (l *load) lostMajority() {
	names := l.podNames()
	i := (slices.Index(names, l.primary()) + 1) % len(names)
	survivor, lost := names[i], slices.Delete(l.podNames(), i, i+1)
	for _, name := range lost {
		l.lose(name)
		must(l.t, os.RemoveAll(l.volume(name)))
	}
	l.create(lost...)
	l.await("/readyz to name the command", func() bool {
		_, why, _ := l.request(l.t.Context(), l.pods[survivor], "GET", "/readyz", "")
		return strings.Contains(why, "kvctl recover")
	})
	l.delete(names...)
	for _, name := range lost {
		must(l.t, os.RemoveAll(l.volume(name)))
	}
	l.awaitSuccess(l.run(survivor, l.recover.Spec.Template.Spec), longWait)
	l.create(survivor)
	l.await("the survivor to answer", func() bool {
		_, _, err := l.request(l.t.Context(), l.pods[survivor], "GET", "/livez", "")
		return err == nil
	})
	lasts(l.t.Context(), *dnsCache)
	l.create(lost...)
	l.settle()
}

func (c *cluster) primary() (name string) {
	c.await("a primary", func() bool {
		for _, p := range c.endpoints() {
			var status struct{ State string }
			_, text, _ := c.request(c.t.Context(), p, "GET", "/livez", "")
			if json.Unmarshal([]byte(text), &status) == nil && status.State == "Primary" {
				name = p.name
			}
		}
		return name != ""
	})
	return name
}
