package clustertime

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/codec"
)

// A question holds the asking host's Status.Offset, so that the voter can name a worker whose clock
// is wrong. An answer holds the voter's wall clock, the source of its belief, both ends of that
// belief, and the last agreed time. All times are in nanoseconds. Later releases may append
// fields to both.

func (c *Clock) question() []byte {
	var off time.Duration
	if s := c.Status(); s.IsWrong() {
		off = s.Offset
	}
	return binary.AppendVarint(nil, int64(off))
}

// Answer answers the question of another host.
func (c *Clock) Answer(from string, question []byte) []byte {
	d := codec.Decoder{B: question}
	c.callers.note(from, time.Duration(d.Varint()))
	s, r := c.state.Load(), c.read()
	b := s.belief
	if errors.Is(s.err(r), errJumped) { // the belief may be behind by a pause of the machine
		b = belief{}
		c.askSoon()
	}
	body := binary.AppendVarint(nil, int64(r.mono+r.skew))
	body = append(body, byte(b.source))
	body = binary.AppendVarint(body, int64(r.mono+b.lo))
	body = binary.AppendVarint(body, int64(r.mono+b.hi))
	return binary.AppendVarint(body, int64(s.floor))
}

// decodeAnswer reads an answer that was given between two readings of the monotonic clock.
func decodeAnswer(body []byte, sent, received time.Duration) answer {
	d := codec.Decoder{B: body}
	wall, from := limited(d.Varint()), source(d.U8())
	lo, hi := limited(d.Varint()), limited(d.Varint())
	floor := limited(d.Varint())
	if from > agreed || lo > hi {
		d.Fail("a belief")
	}
	if d.Err != nil {
		return answer{err: fmt.Errorf("read a voter's time: %w", d.Err)}
	}
	return answer{wall: span{wall - received, wall - sent}, floor: floor,
		belief: belief{from, span{lo - received, hi - sent}}}
}
