package clustertime

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/codec"
)

// A question holds the asking host's Status.Offset, so that the voter can name a worker whose clock
// is wrong. An answer holds the voter's wall clock, the source of its belief, and both ends of that
// belief. All times are in nanoseconds. Later releases may append fields to both.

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
	// After a jump, the belief may be behind by a pause of the machine. That does no harm to a
	// voter, which takes the latest belief, and a host without a vote asks the others before it
	// steps back.
	body := binary.AppendVarint(nil, int64(r.mono+r.skew))
	body = append(body, byte(b.source))
	body = binary.AppendVarint(body, int64(r.mono+b.lo))
	return binary.AppendVarint(body, int64(r.mono+b.hi))
}

// decodeAnswer reads an answer that was given between two readings of the monotonic clock.
func decodeAnswer(body []byte, sent, received time.Duration) answer {
	d := codec.Decoder{B: body}
	wall, from := limited(d.Varint()), source(d.U8())
	lo, hi := limited(d.Varint()), limited(d.Varint())
	if from > agreed || lo > hi {
		d.Fail("a belief")
	}
	if d.Err != nil {
		return answer{err: fmt.Errorf("read a voter's time: %w", d.Err)}
	}
	return answer{wall: span{wall - received, wall - sent},
		belief: belief{from, span{lo - received, hi - sent}}}
}
