//go:build heavy

package scenario

import (
	"testing"
	"time"

	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

// A host may need minutes to check its store. The others must not lose their quorum meanwhile.
func TestHostVotesWhileItOpensItsStore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var whileOpening func()
		c := kvtest.NewHosts(t, 3, kvtest.WithHostOptions(func(_ int, o *kvhost.Options) {
			private.Of(&o.Node).Disk.OpenErr = func() error {
				if whileOpening != nil {
					whileOpening()
				}
				return nil
			}
		}))
		c.Stop(2)
		whileOpening = func() {
			whileOpening = nil
			c.Kill(1)
			time.Sleep(15 * time.Second)
			if _, err := c.Host(0).Coordinator().Voters(within(t, 5*time.Second)); err != nil {
				t.Errorf("want a quorum with the host that starts; got %v", err)
			}
			if s := c.Host(0).Coordinator().Status(); s.Leader == "" {
				t.Errorf("want a leader; got %+v", s)
			}
		}
		if c.Start(2); whileOpening != nil {
			t.Error("the store was not opened")
		}
	})
}
