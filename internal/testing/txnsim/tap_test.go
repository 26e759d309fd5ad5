//go:build heavy

package txnsim

import (
	"encoding/binary"
	"strings"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/transport"
)

// step is a kind of message of package txn. The numbers are part of the protocol.
type step uint8

const (
	stepWrite step = iota // a forwarded write, which may be the commit within one group
	stepRead
	stepPage
	stepCheck
	stepEnd
	stepLock
	stepPin
	stepPrepare
	stepRenew
	stepCommit
	stepResolve
	stepAsk
	stepForget
	_ // stepCapture
	stepAdopt
	stepLockAhead
	stepAwait
)

// The layout of forwarded requests, as package forward sends them.
const (
	requestHead, answerHead = 25, 8 // both end with the request's ID
	reqWrite                = 2
	reqMessage, reqOnce     = 8, 9
)

// sighting is a request on the network.
type sighting struct {
	from, to int
	step     step
	forced   bool // of an ask: it is not that of a timer
	last     bool // of a commit: it has the operations of a last agent
}

// tap reads the requests on a network, so that a fault can hit a step of the protocol.
type tap struct {
	count func(what string) // tallies kinds of commits, and the outcomes that timers hear

	mu    sync.Mutex
	traps []*trap
	asks  map[asked]bool
}

type asked struct {
	by, at cluster.NodeID
	id     uint64
}

type trap struct {
	wants  func(sighting) bool
	spring func(sighting)
}

func newTap(n *transport.Network, count func(string)) *tap {
	t := &tap{count: count, asks: map[asked]bool{}}
	n.Intercept(t.intercept)
	return t
}

// on calls spring for the next request that it wants, before that is sent.
func (t *tap) on(wants func(sighting) bool, spring func(sighting)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.traps = append(t.traps, &trap{wants, spring})
}

func (t *tap) clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.traps = nil
}

func (t *tap) intercept(
	from, to cluster.NodeID, p transport.Protocol, f *transport.Frame,
) transport.Verdict {
	name, _, _ := strings.Cut(string(p), "#") // the further nodes of a host add their number
	if name != string(wire.ProtoRequest) || len(f.Head) < answerHead {
		return transport.Pass
	}
	id := binary.LittleEndian.Uint64(f.Head[len(f.Head)-answerHead:])
	if len(f.Head) == answerHead {
		t.answered(asked{to, from, id}, f.Body)
	} else if s, ok := sight(f); ok {
		s.from, s.to = indexOf(from), indexOf(to)
		if tr := t.sent(s, asked{from, to, id}); tr != nil {
			tr.spring(s)
		}
	}
	return transport.Pass
}

func sight(f *transport.Frame) (s sighting, ok bool) {
	if len(f.Head) != requestHead || f.Head[0] != reqMessage && f.Head[0] != reqOnce {
		return s, f.Head[0] == reqWrite
	}
	d := codec.Decoder{B: f.Body[3:]} // after the hops and the slot
	s.step = step(d.U8())
	request.ReadRun(&d)
	d.U8() // the mode
	if s.forced = d.Bool(); s.step == stepCommit {
		d.Take(16 + 2)               // the ID and the home
		d.Take(2 * int(d.Uvarint())) // the slots
		s.last = d.Uvarint() > 0
	}
	return s, true
}

// sent notes a request, and returns the trap that it springs, or nil.
func (t *tap) sent(s sighting, a asked) *trap {
	t.mu.Lock()
	defer t.mu.Unlock()
	if delete(t.asks, a); s.step == stepAsk && !s.forced {
		t.asks[a] = true
	}
	if s.last {
		t.count(lastCommits)
	} else if s.step == stepCommit {
		t.count(preparedCommits)
	}
	if s.step == stepAdopt {
		t.count(adoptions)
	} else if s.step == stepLockAhead {
		t.count(locksAhead)
	}
	for i, tr := range t.traps {
		if tr.wants(s) {
			t.traps = append(t.traps[:i], t.traps[i+1:]...)
			return tr
		}
	}
	return nil
}

func (t *tap) answered(a asked, body []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := codec.Decoder{B: body}
	if !t.asks[a] || !d.Bool() {
		return
	}
	d.Take(2 + 8) // moved, served, the token
	d.Bytes()     // the cursor
	d.Uvarint()   // the wanted time
	if delete(t.asks, a); d.U8() != 0 {
		t.count(timerSettles)
	}
}
