//go:build heavy

package kvctl

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	clustercmd "github.com/hessonite/kv/internal/kvctl/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
)

// keepWriting writes through a host for a time. Writes may fail meanwhile.
func keepWriting(t *testing.T, h *kvhost.Host, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		_ = h.Node().Set(ctx, []byte("k"), nil)
		cancel()
	}
}

// shownBy returns what kvctl status and the two pages of a host show, each in one line.
func shownBy(t *testing.T, h *kvhost.Host) (shown []string) {
	r, err := kvhttp.Survey(t.Context(), h.Node())
	if err != nil {
		t.Fatal(err)
	}
	shown = append(shown, clustercmd.StatusText(r))
	t.Log("\n" + shown[0])
	for _, path := range []string{"/", "/cluster"} {
		w := httptest.NewRecorder()
		kvhttp.Status(h.Node()).ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		shown = append(shown, w.Body.String())
	}
	for i, text := range shown {
		shown[i] = strings.Join(strings.Fields(text), " ")
	}
	return shown
}

func TestHealthyHostNamesTheSickOne(t *testing.T) {
	testkit.Slow(t)
	const slow = 200 * time.Millisecond
	type hosts = *kvtest.Hosts
	for _, fault := range []struct {
		ailment cluster.Ailment
		leads   bool // the sick host, at first
		says    string
		begin   func(c hosts, i int)
	}{
		{cluster.HungDisk, true, "its disk hangs", func(c hosts, i int) { c.HangDisk(i) }},
		{cluster.SlowDisk, false, "its disk is slow", func(c hosts, i int) { c.SlowDisk(i, slow) }},
		{cluster.FullDisk, true, " is full", func(c hosts, i int) { c.FillDisk(i, 400<<20) }},
		{cluster.SlowLink, false, "its link is slow", func(c hosts, i int) {
			c.SlowLink(i, (i+1)%3, slow)
			c.SlowLink(i, (i+2)%3, slow)
		}},
	} {
		t.Run(fault.ailment.String(), func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				c := kvtest.NewHosts(t, 3)
				sick := c.Primary([]byte("k"))
				if !fault.leads {
					sick = (sick + 2) % 3
				}
				healthy := c.Host((sick + 2) % 3)
				keepWriting(t, healthy, 2*time.Second) // the hosts learn their distances
				fault.begin(c, sick)
				keepWriting(t, healthy, 8*time.Second)
				shown := shownBy(t, healthy)
				for i, text := range shown {
					if !strings.Contains(text, fault.says) {
						t.Errorf("text %d lacks %q", i, fault.says)
					}
				}
				if !strings.Contains(shown[0], "but "+kvtest.ID(sick)+" is sick") {
					t.Error("the first line does not name the host")
				}
				if got := healthy.Status().Hosts[sick].Ailment; got != fault.ailment {
					t.Errorf("the status of the host says %v", got)
				}
				if s := healthy.Node().Status().Sick; len(s) != 1 || s[0].ID != kvtest.ID(sick) {
					t.Errorf("the status of the node says %v", s)
				}
				c.Heal()
				c.Settle()
				if text := shownBy(t, healthy)[0]; !strings.HasPrefix(text, "OK") {
					t.Error("the fault has ended, and the status does not say so")
				}
			})
		})
	}
}

// A far host is healthy, also when it has had to copy its group anew.
func TestFarHostIsWell(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3,
			kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.SidelineFar = true }))
		near := c.Primary([]byte("k"))
		far := (near + 1) % 3
		for _, i := range []int{near, (near + 2) % 3} {
			c.SlowLink(i, far, 75*time.Millisecond)
			c.SlowLink(far, i, 75*time.Millisecond)
		}
		c.Restart(near) // a host keeps the shortest distance that it has seen
		c.Restart((near + 2) % 3)
		keepWriting(t, c.Host(near), 10*time.Second)
		c.Stop(far)
		c.LoseDisk(far)
		c.Start(far)
		keepWriting(t, c.Host(near), 15*time.Second)
		text := shownBy(t, c.Host(near))[0]
		if !strings.HasPrefix(text, "OK") || !strings.Contains(text, "follows, far") {
			t.Error("the far host does not count as well")
		}
	})
}
