//go:build heavy

package kvhost

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
)

// finds waits until the report of a host, as %+v prints it, matches a pattern.
func (c *hosts) finds(id, pattern string) {
	c.Helper()
	want, got := regexp.MustCompile("(?s)"+pattern), ""
	defer func() { c.Log(got) }()
	c.until("the report shows "+pattern, func() bool {
		r, err := kvhttp.Survey(c.Context(), c.up[id].Node())
		must(c.T, err)
		got = fmt.Sprintf("%+v %+v", r, r.Quorum)
		return want.MatchString(got)
	})
}

const allIsWell = `Settled:true Problems:\[\]`

func TestSurveyWhileVotersAreLost(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		c.count("a", 1)
		c.finds("a", allIsWell+".*Voting:3 Needed:2")
		c.kill("c")
		c.finds("a", "Serving:true InSync:false.*no_answer.*2 of 3 vote")
		c.kill("b")
		c.finds("a", "no_quorum.*Start b and c.*Dead:16384.*Voting:1")

		o := c.options("f") // it only forwards, and has never had a view
		o.Dir, o.Advertise = "", "f:1"
		c.open(o)
		c.finds("f", "no_quorum.*Dead:16384.*Name:orders")

		c.loseDisk("b", "c")
		c.open(c.options("b"))
		c.open(c.options("c"))
		for _, id := range []string{"a", "b", "f"} {
			c.finds(id, "majority_lost.*stop a,.*kvctl recover")
		}
		c.kill("a", "f")
		must(t, Recover(c.Context(), c.options("a").Dir))
		c.start("a")
		c.finds("b", allIsWell)
	})
}

func TestDeadHostIsOneProblem(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Spread, o.GoneAfter = true, 20*time.Second }
		c.start("a", "b", "c")
		c.kill("c")
		time.Sleep(10 * time.Second)
		r, err := kvhttp.Survey(c.Context(), c.up["a"].Node())
		must(t, err)
		if p := r.Problems; len(p) != 1 || p[0].Command != "kvctl status -wait healthy" ||
			!strings.HasPrefix(p[0].Text, "No answer from c. 2 of 3 vote") {
			t.Errorf("after ten seconds: %+v", p)
		}
		time.Sleep(20 * time.Second)
		r, err = kvhttp.Survey(c.Context(), c.up["b"].Node()) // nobody has asked b before
		must(t, err)
		if p := r.Problems[0]; p.Command != "kvctl drain c" {
			t.Errorf("when it stays away: %+v", p)
		}
	})
}

func TestSurveyOfTwoClusters(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		c.kill("a")
		must(t, Recover(c.Context(), c.options("a").Dir))
		c.open(c.options("a"))
		c.finds("a", "two_clusters.*that of b and c")
		c.finds("b", "two_clusters.*and that of a")
	})
}

func TestSurveyOfADrain(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) {
			o.Spread, o.Advertise, o.Node.SyncBytesPerSecond = true, o.ID+":1", 64<<10
		}
		c.start("a", "b", "c")
		c.fill("a")
		o := c.options("f")
		o.Dir = ""
		f := c.open(o)
		c.finds("f", allIsWell+".*ID:a#2 Host:a.*Text:forwards")
		fails(t, f.Drain(c.Context(), "c"), ErrNowhere)
		c.finds("f", "Healthy:true Settled:false.*no_place.*c drains: 3 groups left")
		must(t, f.Pause(c.Context()))
		c.start("d")
		c.finds("f", "Settled:false.*kvctl resume.*Text:spare")
		must(t, f.Resume(c.Context()))
		c.finds("f", `Problems:\[\].*Kind:move[^}]*Percent:[1-9]`)
		c.finds("f", allIsWell)
		c.kill("c")
		c.finds("f", allIsWell+".*Text:drained Answers:false")
	})
}
