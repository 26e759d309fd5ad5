package sender

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/health"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage/record"
)

var primaryID, replicaID = cluster.MemberID{Node: "n1"}, cluster.MemberID{Node: "n2"}

// newTerm returns a term with an empty log, and one replica in its in-sync set.
func newTerm() *insync.Term {
	g := cluster.Group{ID: cluster.GroupID{1}, Version: 1, Epoch: 1, First: 1, Primary: primaryID,
		Members: []cluster.Member{
			{MemberID: primaryID, InSync: true}, {MemberID: replicaID, InSync: true},
		}}
	log := replog.New(1<<20, 0, false)
	log.OpenGate(g.Epoch, g.First)
	return insync.NewTerm(g, primaryID, log, false, time.Now())
}

// A replica repeats an acknowledgement when part of a record has arrived. That keeps it in the
// in-sync set, which a probe for its readers must not.
func TestRepeatedAcks(t *testing.T) {
	for _, c := range []struct {
		name  string
		probe uint64
		stays bool
	}{
		{"an acknowledgement", 0, true},
		{"a probe", 7, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				term := newTerm()
				s := &Session{Term: term, Member: replicaID, snd: New(Env{
					Config: &config.Config{}, Log: term.Log,
					CaughtUp: func(*insync.Term, cluster.MemberID) {},
					Acked:    func(cluster.MemberID) {},
				})}
				for range 2 { // the replica acknowledges only the first
					if _, err := term.Log.Append(1,
						[]record.Record{{Key: []byte("k")}}); err != nil {
						t.Fatal(err)
					}
				}
				for range 20 {
					s.heardAck(wire.Ack{LSN: 1, CaughtUp: true, Probe: c.probe})
					time.Sleep(time.Second)
				}
				m := health.Member{Member: cluster.Member{MemberID: replicaID}}
				term.Describe(&m, time.Now())
				if stays := m.Stall < 5*time.Second; stays != c.stays {
					t.Errorf("the member stays in the set: %v, want %v", stays, c.stays)
				}
			})
		})
	}
}

// A replica that has fallen behind the log needs its tombstones when it comes back on a new link.
func TestPinOutlastsTheLinkOfAReplicaThatFellBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		snd := &Sender{cfg: &config.Config{
			Timing: config.Timing{RetryMax: 5 * time.Second, ConnectTimeout: time.Second},
		}}
		s := &Session{Member: replicaID}
		s.pin(7)
		snd.keepPin(s)
		if time.Sleep(6 * time.Second); snd.Pinned() != 7 {
			t.Errorf("during the replica's backoff: got %d, want 7", snd.Pinned())
		}
		if time.Sleep(2 * time.Second); snd.Pinned() == 7 {
			t.Error("got a pin for a replica that stays away")
		}
	})
}
