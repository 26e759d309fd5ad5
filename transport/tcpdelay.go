package transport

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
)

// A starved process reports its scheduling delay to every peer with which it has a stream. Its
// answers may take seconds, but a timer's goroutine can still write to a socket at once. So the
// peers know that the process is slow before they could take it for dead.

// reportEvery is how often a delay is reported while it does not rise much.
const reportEvery = 200 * time.Millisecond

// delays holds the scheduling delays that a transport knows of.
type delays struct {
	meter  *sched.Meter
	poller *sched.Poller
	hosts  atomic.Pointer[map[string]time.Duration] // heard, for readers; nil: empty

	mu    sync.Mutex // taken alone
	heard map[string]report
}

// report is a delay, and when it was sent or received.
type report struct {
	delay time.Duration
	at    time.Time
}

var _ cluster.DelayReporter = (*tcpTransport)(nil)

// Delays implements cluster.DelayReporter.
func (t *tcpTransport) Delays() cluster.Delays {
	d := cluster.Delays{Own: t.delays.meter.Delay()}
	if hosts := t.delays.hosts.Load(); hosts != nil {
		d.Hosts = *hosts
	}
	return d
}

// stretch returns a time-out for an exchange with a peer, which may be unknown.
func (t *tcpTransport) stretch(d time.Duration, peer cluster.NodeID) time.Duration {
	return sched.Stretch(d, t.Delays().With(peer))
}

// watchDelay measures this process's delay until the transport is closed.
func (t *tcpTransport) watchDelay() {
	r := newReporter()
	t.delays.meter.Run(t.ctx, func() {
		delay := t.delays.meter.Delay()
		if !t.o.client {
			r.report(t, delay)
		}
		t.delays.poller.Start(t.ctx, &t.running)
		t.delays.expire(delay)
	})
}

// reporter sends this process's delay. It keeps its memory, because an allocation may take a turn.
type reporter struct {
	busy    atomic.Bool // a goroutine uses the other fields
	sent    report
	payload [delayBytes]byte
	streams []*tcpStream
	told    map[cluster.NodeID]bool
}

func newReporter() *reporter {
	return &reporter{streams: make([]*tcpStream, 0, 64), told: make(map[cluster.NodeID]bool, 16)}
}

// report sends a delay to each peer, if that is due.
func (r *reporter) report(t *tcpTransport, delay time.Duration) {
	if delay == 0 || r.busy.Swap(true) {
		return
	}
	defer r.busy.Store(false)
	if delay < r.sent.delay*5/4 && time.Since(r.sent.at) < reportEvery {
		return
	}
	r.sent = report{delay, time.Now()}
	binary.BigEndian.PutUint32(r.payload[:], uint32(delay/time.Millisecond))
	t.mu.Lock()
	// The order differs each time, which helps if the peer's reader of one stream is held up.
	for s := range t.streams {
		r.streams = append(r.streams, s)
	}
	t.mu.Unlock()
	for _, s := range r.streams {
		if !r.told[s.peer.ID] {
			r.told[s.peer.ID] = s.writeNow(kindDelay, Frame{Head: r.payload[:]})
		}
	}
	for _, s := range r.streams { // the slow way is the only one where sockets cannot be polled
		if !r.told[s.peer.ID] {
			f := Frame{Head: slices.Clone(r.payload[:])}
			r.told[s.peer.ID] = s.enqueue(item{kind: itemDelay, Frame: f})
		}
	}
	clear(r.streams)
	clear(r.told)
	r.streams = r.streams[:0]
}

// expire drops old reports of peers. own is this process's delay.
func (d *delays) expire(own time.Duration) {
	if !d.mu.TryLock() { // the next probe is in time for this
		return
	}
	defer d.mu.Unlock()
	before := len(d.heard)
	maps.DeleteFunc(d.heard, func(_ string, r report) bool {
		// The next report may take a turn of the sender's scheduler, and of this process's.
		return time.Since(r.at) > 3*max(r.delay, own, reportEvery)
	})
	if len(d.heard) < before {
		d.publish()
	}
}

// hear takes a peer's report.
func (d *delays) hear(from cluster.NodeID, payload []byte) error {
	if len(payload) != delayBytes {
		return fmt.Errorf("a delay of %d bytes", len(payload))
	}
	delay := min(time.Duration(binary.BigEndian.Uint32(payload))*time.Millisecond, sched.MaxDelay)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.heard == nil {
		d.heard = map[string]report{}
	}
	old := d.heard[from.Host()]
	d.heard[from.Host()] = report{delay, time.Now()}
	if delay != old.delay {
		d.publish()
	}
	return nil
}

// publish copies heard for readers. The caller holds mu.
func (d *delays) publish() {
	hosts := make(map[string]time.Duration, len(d.heard))
	for host, r := range d.heard {
		hosts[host] = r.delay
	}
	d.hosts.Store(&hosts)
}
