package survey

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hessonite/kv/transport"
)

const (
	maxState    = 256 << 10
	maxText     = 1000
	sendTimeout = 5 * time.Second
)

// ErrMalformed means that an answer cannot be read.
var ErrMalformed = errors.New("malformed answer")

// Serve answers each stream of a protocol, until remove is called.
func Serve(t transport.Transport, p transport.Protocol, answer func() []byte) (remove func()) {
	return t.Handle(p, func(s transport.Stream) {
		f := transport.Frame{Body: answer()} // this may take long in a starved process
		ctx, cancel := context.WithTimeout(context.Background(), sendTimeout)
		defer cancel()
		if s.Send(ctx, f) == nil {
			_ = s.CloseWrite() // the peer notices if the answer is lost
		}
	})
}

// Ask returns the answer of a peer, as decode reads it.
func Ask[T any](ctx context.Context, t transport.Transport, to transport.Peer,
	p transport.Protocol, decode func([]byte) (T, error)) (none T, _ error) {
	s, err := t.Dial(ctx, to, p)
	if err != nil {
		return none, err
	}
	defer s.Close()
	f, err := s.Recv(ctx)
	if err != nil {
		return none, fmt.Errorf("it accepts the connection and does not answer: %w", err)
	}
	return decode(f.Body)
}

// NodeProtocol is where a node answers with its Node.
const NodeProtocol transport.Protocol = "survey"

// Encode returns the answer that carries a state.
func Encode(state any) []byte {
	b, _ := json.Marshal(state) // the peer reports an empty answer as malformed
	return b
}

// Decode is the reverse of Encode.
func Decode[T any](b []byte) (none T, _ error) {
	if len(b) > maxState {
		return none, fmt.Errorf("%w: %d bytes", ErrMalformed, len(b))
	}
	var state T
	if err := json.Unmarshal(b, &state); err != nil {
		return none, fmt.Errorf("%w: %s", ErrMalformed, Text(err))
	}
	return state, nil
}

// Text returns the text of an error, cut to a length that fits into an answer, or "" for nil.
func Text(err error) string {
	if err == nil {
		return ""
	}
	s := err.Error()
	if len(s) > maxText {
		s = strings.ToValidUTF8(s[:maxText], "") + "…"
	}
	return s
}
