//go:build heavy

package kvhost

import (
	"bytes"
	"encoding/json"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
)

// order checks and runs an order at host a, as kvctl does. The answers must hold all the words.
func (c *hosts) order(o admin.Order, words ...string) {
	c.Helper()
	time.Sleep(3 * time.Second) // in place of kvctl's patience
	post := func(route string) []byte {
		body, err := json.Marshal(o)
		must(c.T, err)
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(c.within(5*time.Minute),
			"POST", admin.Prefix+route, bytes.NewReader(body))
		r.Header.Set("Authorization", "Bearer secret-of-the-tests")
		c.up["a"].Admin(kvhttp.AdminOptions{Token: "secret-of-the-tests"}).ServeHTTP(w, r)
		return w.Body.Bytes()
	}
	var check admin.Check
	answers := post("check")
	must(c.T, json.Unmarshal(answers, &check))
	if o.Basis = check.Basis; o.Basis != "" {
		answers = append(answers, post("run")...)
	}
	for _, word := range words {
		if !strings.Contains(string(answers), word) {
			c.Fatalf("%+v: %q is missing in %s", o, word, answers)
		}
	}
}

func TestAdminPlacesCopies(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Advertise = o.ID + ":1" }
		c.start("a", "b", "c")
		c.count("a", 1)
		drain, view := admin.Order{Name: "drain", Target: "c"}, c.up["a"].coord.View
		c.order(admin.Order{Name: "drain", Target: "x"}, "which are a, b, c")
		if c.order(drain, "add a host first"); view().Hosts["c"].Draining {
			c.Fatal("a refused drain has marked the host")
		}
		c.start("d")
		c.order(admin.Order{Name: "plan"}, "Copies: 3")
		c.kill("c")
		time.Sleep(10 * time.Second)
		c.order(drain, "remain are a, b, d", "You can stop it")
		if _, member := view().GroupOf("c"); member {
			c.Fatal("c has kept its copy")
		}
		if got := c.voters("a"); got != "abd" {
			c.Fatalf("the voters are %s", got)
		}
		c.order(admin.Order{Name: "plan"}, "no answer, drained")
		if s := c.up["a"].hostStatus(view(), "c"); s.Holds != 0 {
			c.Fatalf("c is said to hold %d bytes", s.Holds)
		}

		c.order(admin.Order{Name: "pause"}, "are paused")
		c.order(drain, "first run `kvctl resume`")
		c.order(admin.Order{Name: "undrain", Target: "c"}, "not drained any more")
		c.order(admin.Order{Name: "copies", Value: "1"}, "MinInSync")
		c.order(admin.Order{Name: "copies", Value: "2"}, "DROP COPIES", "copies is 2")
		c.order(admin.Order{Name: "spread", Value: "on"}, "NEVER MERGE", "Spread is on")
		c.order(admin.Order{Name: "plan"}, "paused until", "After that: ", " group orders")
		c.order(admin.Order{Name: "resume"}, "are resumed")
		if p := view().Placement; p != (cluster.Placement{Copies: 2, Spread: true}) {
			c.Fatalf("the placement is %+v", p)
		}
		c.count("d", 2)
	})
}

func TestPlanSaysWhyOneTagIsNotSpread(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Spread, o.SplitFloor = true, 16<<10 }
		c.start("a", "b", "c")
		for i := range byte(20) {
			key := append([]byte("{shop}"), i)
			must(t, c.up["a"].Node().Set(c.Context(), key, make([]byte, 4<<10)))
		}
		c.settle("a")
		c.order(admin.Order{Name: "plan"}, "No step is planned", "100 % of the data", "{tag}")
	})
}

// recoverBehind recovers host a, whose view counts it as in sync although it has missed a write.
// Host c has lost its disk, and b is down.
func (c *hosts) recoverBehind() {
	c.start("a", "b", "c")
	if c.status("a").CanWrite {
		must(c.T, c.up["a"].Node().HandOver(c.within(time.Minute), "b"))
	}
	c.count("a", 1)
	time.Sleep(time.Second)
	c.kill("a")
	time.Sleep(10 * time.Second)
	c.count("b", 2)
	c.kill("b")
	c.loseDisk("c")
	must(c.T, Recover(c.Context(), c.options("a").Dir))
	c.open(c.options("a"))
	time.Sleep(3 * time.Second)
}

func TestFailoverAfterRecoverPromisesNothing(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.recoverBehind()
		c.order(admin.Order{Name: "failover", Node: "a"}, "MAY BE LOST", "may be missing")
	})
}

func TestForceAfterRecoverPassesOverNoMember(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.recoverBehind()
		must(c.T, os.RemoveAll(filepath.Join(c.options("b").Dir, voterDir)))
		c.open(c.options("b"))
		time.Sleep(10 * time.Second)
		c.order(admin.Order{Name: "failover", Node: "a", Force: true}, "b may hold more")
		time.Sleep(30 * time.Second)
		c.count("a", 3)
	})
}
