//go:build unix

package chaos

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"
)

// counter is a key that one client moves on; after each write of unknown outcome it takes another
// key.
type counter struct {
	name string
	size int // of what is written beside the number

	mu    sync.Mutex
	key   int
	next  int
	acked int    // of the present key
	epoch uint64 // the highest in which a write was acknowledged
}

func (c *counter) now() (key string, acked int, epoch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprint(c.name, "-", c.key), c.acked, c.epoch
}

// countOn writes the next number.
func (w *workload) countOn(rnd *rand.Rand, c *counter) {
	key, _, _ := c.now()
	c.next++
	p := w.f.procs[rnd.IntN(len(w.f.procs))]
	for range 5 {
		if stopped, _ := p.lines(); !stopped { // others go on meanwhile
			break
		}
		p = w.f.procs[rnd.IntN(len(w.f.procs))]
	}
	r := w.doOn(p, Op{Kind: "set", Key: key, Value: strconv.Itoa(c.next), Size: c.size})
	c.mu.Lock()
	defer c.mu.Unlock()
	switch r.Err {
	case "":
		c.acked, c.epoch = c.next, max(c.epoch, r.Epoch)
	case "unknown":
		c.key, c.acked = c.key+1, 0
	}
}

// number is the first word of a value.
func number(value string) int {
	first, _, _ := strings.Cut(value, " ")
	n, _ := strconv.Atoi(first)
	return n
}

// queue asks processes that are stopped, as clients do who know nothing of that: what waits at its
// socket is the first that a process does when it goes on. The requests wait for no other member,
// and what they are answered is held against what others had acknowledged before they were sent.
func (w *workload) queue(rnd *rand.Rand) {
	p := w.f.procs[rnd.IntN(len(w.f.procs))]
	stopped, more := p.lines()
	if len(more) == 0 || !stopped && rnd.IntN(4) > 0 {
		return
	}
	c := more[rnd.IntN(len(more))]
	key, acked, epoch := w.ticks.now()
	op := Op{Kind: "look", Key: key, Timeout: opTime}
	if rnd.IntN(2) == 0 {
		op = Op{Kind: "local", Key: "here", Value: "x", Timeout: opTime}
	}
	select {
	case w.queued <- struct{}{}:
	default:
		return // enough wait already
	}
	w.wg.Go(func() {
		defer func() { <-w.queued }()
		r := new(Result)
		if callOn(c, p.id(), "Do", op, r, 12*time.Second) != nil {
			return
		}
		if r.Err == "" && op.Kind == "local" {
			w.ticks.mu.Lock()
			w.ticks.epoch = max(w.ticks.epoch, r.Epoch)
			w.ticks.mu.Unlock()
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		switch {
		case op.Kind == "local" && r.Err == "" && r.Epoch < epoch:
			w.faults = append(w.faults, fmt.Sprintf("%s acknowledged a write in epoch %d, sent after one was acknowledged in epoch %d", p.id(), r.Epoch, epoch))
		case op.Kind == "look" && (r.Err == "" || r.Err == "absent") && number(r.Value) < acked:
			w.faults = append(w.faults, fmt.Sprintf("%s answered %s with %q, asked after %d was acknowledged", p.id(), key, r.Value, acked))
		}
	})
}
