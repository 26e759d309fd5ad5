package kvqueue

import (
	"context"
	"hash/crc32"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/rawqueue"
)

const (
	// maxAnswers is how many bells a consumer answers at a time.
	maxAnswers = 16
	// urgentTurns is how many lanes a consumer puts in line while the store is full.
	urgentTurns = 4
	// bellWindow is how many of the oldest bells it chooses from.
	bellWindow = 256
	// stealBellAfter is how long a bell is left to the consumer before this one in its order.
	stealBellAfter = 4 * stealAfter
	// ringsOnPause keeps a lane whose producers never rest from keeping a consumer busy.
	ringsOnPause = 2 * time.Millisecond
)

// bells is a consumer's copy of the bells of all lanes. The oldest is answered first, so lanes that
// ring all the time starve no other. It does no I/O. Its times are ages of the consumer.
type bells struct {
	byPlace map[string]*bell
	line    []*bell // without those that are being answered, or are parked
	// turns has the turns that the watch has shown, by the place of their lanes' bells.
	turns map[string]string
}

type bell struct {
	place   string
	hash    uint32
	gone    bool
	parked  bool          // while its lane is in line, because an answer would change nothing
	wasSeen bool          // within the window
	from    time.Duration // when its owner may answer it
}

func (bs *bells) add(place string) {
	if bs.byPlace[place] == nil {
		b := &bell{place: place, hash: crc32.ChecksumIEEE([]byte(place))}
		bs.byPlace[place], bs.line = b, append(bs.line, b)
	}
	bs.unpark(place)
}

func (bs *bells) unpark(place string) {
	if b := bs.byPlace[place]; b != nil && b.parked {
		b.parked, b.wasSeen, bs.line = false, false, append(bs.line, b)
	}
}

// noteTurn learns that a turn was set or deleted.
func (bs *bells) noteTurn(turn string, deleted bool) {
	if place := rawqueue.Bells + string(rawqueue.LaneAt(turn)); !deleted {
		bs.turns[place] = turn
	} else if bs.turns[place] == turn {
		delete(bs.turns, place)
		bs.unpark(place)
	}
}

func (bs *bells) remove(place string) {
	if b := bs.byPlace[place]; b != nil {
		b.gone = true
		delete(bs.byPlace, place)
	}
}

// putBack ends the answer to a bell. If the bell is still there at a time, it is answered again.
func (bs *bells) putBack(b *bell, at time.Duration) {
	if bs.byPlace[b.place] == b {
		b.from, bs.line = at, append(bs.line, b)
	}
}

// choose takes up to count bells out of the line: the consumer's own, or else those that others
// have left. It also returns how soon it may find more, or never.
func (bs *bells) choose(
	s share, count int, age time.Duration,
) (chosen []*bell, next time.Duration) {
	var window, others []*bell
	size, next := 0, never
	for ; size < len(bs.line) && len(window) < bellWindow && len(chosen) < count; size++ {
		b := bs.line[size]
		if b.gone {
			continue
		} else if !b.wasSeen {
			b.wasSeen, b.from = true, age
		}
		rank := s.rank(b.hash)
		if wait := b.from + time.Duration(rank)*stealBellAfter - age; wait > 0 {
			next = min(next, wait)
		} else if rank == 0 {
			chosen = append(chosen, b)
			continue
		} else {
			others = append(others, b)
		}
		window = append(window, b)
	}
	if len(chosen) == 0 {
		chosen = others[max(0, len(others)-count):] // their owners work from the other end
		window = slices.DeleteFunc(window, func(b *bell) bool { return slices.Contains(chosen, b) })
	}
	clear(bs.line[:size])
	bs.line = bs.line[size-len(window):]
	copy(bs.line, window)
	return chosen, next
}

// answered is the end of the answer to a bell.
type answered struct {
	bell  *bell
	pause time.Duration // before it is answered again
}

func (c *consumer) endAnswer(a answered) {
	if c.answering--; c.urgent == a.bell {
		c.urgent = nil
	}
	c.mirror.bells.putBack(a.bell, c.age()+a.pause)
}

func (c *consumer) rules() rawqueue.Rules {
	return rawqueue.Rules{Now: hook.NodeOf(c.node).Earliest(), PerLane: c.options.PerLane}
}

// answerBells begins to answer bells. That takes no worker. It returns how soon to look again.
func (c *consumer) answerBells(ctx context.Context) time.Duration {
	if len(c.mirror.bells.line) == 0 || c.answering == maxAnswers {
		return never
	}
	chosen, next := c.mirror.bells.choose(c.mirror.shareOf(c.session.id, c.workers),
		maxAnswers-c.answering, c.age())
	for _, b := range chosen {
		if c.rules().KeepsPlace(c.mirror.bells.turns[b.place]) {
			b.parked, next = true, 0
			continue
		}
		c.answering++
		// The mirror shows a new turn late, so only one answer at a time may use the reserve.
		urgent := c.urgent == nil && !c.mirror.turns.hasPrompt(urgentTurns)
		if urgent {
			c.urgent = b
		}
		c.tasks.Go(func() {
			pause := ringsOnPause
			if gone, err := c.store.Answer(ctx, c.node, b.place, c.rules(), urgent); err != nil {
				c.restAfter(ctx, "give a lane its turn", err)
			} else if gone {
				pause = time.Second // the watch will show that
			}
			c.answered <- answered{b, pause}
		})
	}
	return next
}
