//go:build heavy

package kvhost

import (
	"testing"
	"time"
)

// No other voter tells this host who leads.
func TestForwarderThatAsksTheLeaderFirstIsReady(t *testing.T) {
	withHosts(t, func(c *hosts) {
		for _, id := range []string{"a", "web"} {
			o := c.options(id)
			o.Peers, o.Advertise = o.Peers[:1], id+":1"
			must(c.T, c.open(o).Ready(c.within(10*time.Second)))
		}
	})
}
