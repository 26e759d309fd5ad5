//go:build heavy

package consensus_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
)

// A slip in the options is refused before it is written into Raft's log. The error names the entry,
// and how it should be.
func TestOptionsNameTheSlip(t *testing.T) {
	testkit.RealTime(t)
	end, err := transport.ListenTCP("127.0.0.1:0", transport.TCPOptions{NodeID: "n1"})
	must(t, err)
	defer end.Close()
	self := consensus.Peer{ID: "n1", Addr: end.Addr()}
	for want, peers := range map[string][]consensus.Peer{
		`"n2": "http://10.0.0.2:7000" is a URL: write 10.0.0.2:7000`: {self,
			{ID: "n2", Addr: "http://10.0.0.2:7000"}},
		`"n2": "10.0.0.2" has no port`: {self,
			{ID: "n2", Addr: "10.0.0.2"}},
		`"n2": "0.0.0.0:7000" stands for all addresses`: {self,
			{ID: "n2", Addr: "0.0.0.0:7000"}},
		`"n2": "10.0.0.2:0": "0" is no port`: {self,
			{ID: "n2", Addr: "10.0.0.2:0"}},
		`"n2": "a:1,b:1" holds more than one address`: {self,
			{ID: "n2", Addr: "a:1,b:1"}},
		`"n2" and "n3" at one address, 10.0.0.2:7000`: {self,
			{ID: "n2", Addr: "10.0.0.2:7000"}, {ID: "n3", Addr: " 10.0.0.2:7000\n"}},
		`lists "n1 ", not "n1"`: {{ID: "n1 ",
			Addr: end.Addr()}},
		`lists "N1", not "n1"`: {{ID: "N1",
			Addr: end.Addr()}},
		`Options.Peers lists "n2", "n3", not "n1"`: {{ID: "n2",
			Addr: "10.0.0.2:7000"}, {ID: "n3", Addr: "10.0.0.3:7000"}},
	} {
		o := consensus.Options{ID: "n1", Transport: end, Dir: t.TempDir(), Peers: peers}
		if err := o.Validate(); !errors.Is(err, cluster.ErrInvalid) ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	o := consensus.Options{ID: "n2", Transport: end, Peers: []consensus.Peer{self}}
	if err := o.Validate(); !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(),
		`Options.ID is "n2", and Options.Transport answers as "n1"`) {
		t.Errorf("another ID than the transport's: %v", err)
	}
	o = consensus.Options{ID: "n1", Transport: end, Dir: t.TempDir(),
		Peers: []consensus.Peer{{ID: "n1", Addr: " " + end.Addr() + "\n"}}}
	o.Timing = consensus.ForTests() // the election takes real time
	c, err := consensus.Open(within(t, time.Minute), o)
	must(t, err)
	list, err := c.Voters(within(t, time.Minute))
	must(t, errors.Join(err, c.Close()))
	if len(list) != 1 || list[0] != self {
		t.Errorf("blanks around an address are kept: %q", list)
	}
}
