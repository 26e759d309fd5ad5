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
	"github.com/hessonite/kv/internal/sched"
)

// A starved process reports its scheduling delay to every peer with which it has a stream. Its
// answers may take seconds, but a timer's goroutine can still write to a socket at once. So the
// peers know that the process is slow before they could take it for dead.

// reportEvery is how often a delay is reported while it does not rise much.
const reportEvery = 200 * time.Millisecond

// delays holds the scheduling delays that a transport knows of.
type delays struct {
	meter  sched.Meter
	poller sched.Poller
	hosts  atomic.Pointer[map[string]time.Duration] // heard, for readers; nil: empty

	mu    sync.Mutex // taken alone
	heard map[string]report
	sent  report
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
	t.delays.meter.Run(t.ctx, func() {
		t.reportDelay()
		t.delays.poller.Start(t.ctx, &t.running, &t.delays.meter)
	})
}

// reportDelay sends this process's delay to each peer, if that is due.
func (t *tcpTransport) reportDelay() {
	delay := t.delays.due()
	if delay == 0 {
		return
	}
	t.mu.Lock()
	all := slices.Collect(maps.Keys(t.streams))
	t.mu.Unlock()
	// The order differs each time, which helps if the peer's reader of one stream is held up.
	f := Frame{Head: binary.BigEndian.AppendUint32(nil, uint32(delay/time.Millisecond))}
	told := map[cluster.NodeID]bool{}
	for _, s := range all {
		if s.version >= delayVersion && !told[s.peer.ID] {
			told[s.peer.ID] = s.writeNow(kindDelay, f)
		}
	}
}

// due returns the delay that is to be reported now, or 0. It also drops old reports of peers.
func (d *delays) due() time.Duration {
	now := report{d.meter.Delay(), time.Now()}
	d.mu.Lock()
	defer d.mu.Unlock()
	before := len(d.heard)
	maps.DeleteFunc(d.heard, func(_ string, r report) bool {
		// The next report may take a turn of the sender's scheduler, and of this process's.
		return now.at.Sub(r.at) > 3*max(r.delay, now.delay, reportEvery)
	})
	if len(d.heard) < before {
		d.publish()
	}
	if now.delay == 0 || now.delay < d.sent.delay*5/4 && now.at.Sub(d.sent.at) < reportEvery {
		return 0
	}
	d.sent = now
	return now.delay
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
	d.heard[from.Host()] = report{delay, time.Now()}
	d.publish()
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
