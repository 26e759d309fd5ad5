package bulkread

import (
	"errors"

	"github.com/hessonite/kv/internal/hook"
)

// This file bounds the memory of all queries together. A query is large once it holds or reads more
// than the limits below, and then needs one of the few places at its host's gate. While the body of
// a loop runs, the loop holds no place, but a part of the host's memory for paused loops.

const (
	// SmallBytes is how much a query may hold without a place.
	SmallBytes = 1 << 20
	// smallRecords is how many records it may read without one.
	smallRecords = 8192
	// reserveStep is the unit in which a paused loop reserves memory, so that it seldom has to.
	reserveStep = 256 << 10
)

// errNoPlace ends a run of Call.Repeat. No user sees it.
var errNoPlace = errors.New("the query has to wait for a place")

// place is the standing of one query at the gate.
type place struct {
	gate      hook.Gated
	isTaken   bool
	canRepeat bool // the query would rather begin again than wait with all that it holds

	held     int // bytes
	heldIdle int // of those, what it had when it last paused
	records  int // that it has read since
	reserved int // bytes of the host's memory for paused loops
}

// Repeat calls run, which must begin the query anew each time. If the query turns out to be large
// while no place is free, run fails, and is called again with a place. So the queries that wait
// hold neither memory nor a snapshot. After a Pause, a query waits where it is.
func (c Call) Repeat(run func() error) error {
	p := c.place
	if p == nil {
		return run()
	}
	p.canRepeat = true
	err := run()
	p.canRepeat = false
	if !errors.Is(err, errNoPlace) {
		return err
	}
	if err := p.take(); err != nil {
		return err
	}
	return run()
}

// Hold notes how many bytes the query holds now. It may wait for a place.
func (c Call) Hold(bytes int) error {
	p := c.place
	if p == nil {
		return nil
	}
	p.held = bytes
	p.heldIdle = min(p.heldIdle, bytes)
	if p.held-p.heldIdle <= SmallBytes {
		return nil
	}
	return p.take()
}

// Read notes that the query is about to read some records. It may wait for a place.
func (c Call) Read(records int) error {
	p := c.place
	if p == nil {
		return nil
	}
	p.records += records
	if p.records <= smallRecords {
		return nil
	}
	return p.take()
}

// Pause gives up the query's place. A loop calls it before its body, which may take any time, and
// may run queries itself. The loop needs a place again only if it does much for one further record.
//
// holds is how many bytes the loop keeps meanwhile. Pause fails with kv.ErrOverloaded if the host
// has no room for them. It does not wait, because the loops that have the room may never end.
func (c Call) Pause(holds int) error {
	p := c.place
	if p == nil {
		return nil
	}
	if p.isTaken {
		p.gate.Leave()
	}
	*p = place{gate: p.gate, held: p.held, heldIdle: p.held, reserved: p.reserved}
	wanted := 0
	if holds > SmallBytes {
		wanted = (holds/reserveStep + 1) * reserveStep
	}
	if wanted == p.reserved {
		return nil
	}
	if err := p.gate.Reserve(p.reserved, wanted); err != nil {
		return err
	}
	p.reserved = wanted
	return nil
}

// take gets a place, unless the query has one. If none is free, it returns errNoPlace to a query
// that can begin again, and waits otherwise.
func (p *place) take() error {
	if p.isTaken {
		return nil
	}
	if p.canRepeat {
		p.isTaken = p.gate.TryEnter()
		if !p.isTaken {
			return errNoPlace
		}
		return nil
	}
	if err := p.gate.Enter(); err != nil {
		return err
	}
	p.isTaken = true
	return nil
}
