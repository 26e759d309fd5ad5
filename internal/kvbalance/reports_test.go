//go:build heavy

package kvbalance

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
)

// silentHosts is a cluster in which no host answers, and host "starved" has a long delay.
type silentHosts struct {
	Local
	cluster.Coordinator
	starved, other atomic.Int32 // calls
}

func (*silentHosts) View() cluster.View { return cluster.View{Version: 1} }

func (*silentHosts) Delays() cluster.Delays {
	return cluster.Delays{Hosts: map[string]time.Duration{"starved": 2 * time.Second}}
}

func (h *silentHosts) Ask(ctx context.Context, id string) (Report, error) {
	map[bool]*atomic.Int32{true: &h.starved, false: &h.other}[id == "starved"].Add(1)
	<-ctx.Done()
	return Report{}, ctx.Err()
}

// The calls show that a link is dead, and a primary hands over for that.
func TestStarvedHostDelaysNoCallToAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosts := &silentHosts{}
		r := &runner{local: hosts, roll: roll{answers: map[string]answer{}},
			Options: Options{Coordinator: hosts, Peers: []string{"starved", "other"}}}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		r.callRoll(ctx)
		if starved, other := hosts.starved.Load(), hosts.other.Load(); starved != 1 || other < 4 {
			t.Errorf("%d calls to the starved host, and %d to the other", starved, other)
		}
	})
}
