package kvhost

import (
	"fmt"
	"regexp"
	"testing"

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
