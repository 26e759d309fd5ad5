package write_test

import (
	"errors"
	"testing"

	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/node/write"
)

// An answer to a write that does not decode leaves the outcome open, also if it was to be an error.
func TestMalformedAnswerToAWrite(t *testing.T) {
	for _, b := range [][]byte{{1}, {1, 2, 3}, {0}, {0, 99}, {0, wire.ErrPlain, 1}} {
		a := &codec.Decoder{B: b}
		var err error
		if !a.Bool() {
			err = wire.ReadError(a)
		}
		if v, err := write.ReadWritten(a, err, nil); !errors.Is(err, kverr.ErrUnconfirmed) ||
			!v.IsZero() {
			t.Errorf("%v: %v, %v", b, v, err)
		}
	}
}
