package resp

import (
	"net"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/tidwall/redcon"
)

const (
	MaxPending   = 64 << 10 // bytes of replies that wait for more before they are sent
	MaxPiece     = 1 << 20  // bytes that may take WriteTimeout
	WriteTimeout = time.Minute
)

// MaxHeld bounds the replies that are held back.
const MaxHeld = 2*kv.MaxValueSize + 1<<20

// Writer buffers replies, in the protocol version that the client has chosen with HELLO. Version 2
// has no maps, sets and verbatim strings; they become arrays and strings, as in Redis.
type Writer struct {
	conn  net.Conn
	busy  *Busy
	Proto int    // 2 or 3
	Out   []byte // replies that are not sent yet
	Err   error  // of the connection: nothing is sent any more
	Held  bool   // a transaction may still discard Out, so it must not be sent
	sent  *atomic.Int64
}

// NewWriter returns a Writer that speaks version 2. It shows in busy when it sends, and adds the
// bytes to sent.
func NewWriter(conn net.Conn, busy *Busy, sent *atomic.Int64) Writer {
	return Writer{conn: conn, Proto: 2, busy: busy, sent: sent}
}

// Flush sends the buffer in pieces, each with its own timeout: a stalled client fails, a slow one
// does not. After an error it discards the replies.
func (w *Writer) Flush() error {
	for out := w.Out; len(out) > 0 && w.Err == nil; {
		piece := out[:min(len(out), MaxPiece)]
		n, before := w.busy.Begin(Sending)
		w.sent.Add(int64(len(piece)))
		_, w.Err = w.conn.Write(piece)
		if !w.busy.End(n, before) && w.Err == nil {
			w.Err = os.ErrDeadlineExceeded // the connection may not take the next piece
		}
		out = out[len(piece):]
	}
	if w.Out = w.Out[:0]; cap(w.Out) > KeptBuffer {
		w.Out = nil
	}
	return w.Err
}

// wrote keeps the new buffer, and spills it if it is large.
func (w *Writer) wrote(out []byte) {
	w.Out = out
	if len(out) >= MaxPending {
		w.spill()
	}
}

func (w *Writer) spill() {
	if !w.Held {
		_ = w.Flush() // the next read fails as well
	} else if len(w.Out) > MaxHeld {
		w.Out, w.Err = w.Out[:0], kv.ErrTooLarge
	}
}

// Raw appends a reply that is already encoded.
func (w *Writer) Raw(b []byte) { w.wrote(append(w.Out, b...)) }

// OK answers OK.
func (w *Writer) OK() { w.wrote(append(w.Out, "+OK\r\n"...)) }

// Simple answers a simple string.
func (w *Writer) Simple(s string) { w.wrote(redcon.AppendString(w.Out, s)) }

// Bulk answers a bulk string.
func (w *Writer) Bulk(s string) { w.wrote(redcon.AppendBulkString(w.Out, s)) }

// Value answers bytes as a bulk string.
func (w *Writer) Value(b []byte) { w.wrote(redcon.AppendBulk(w.Out, b)) }

// Int answers an integer.
func (w *Writer) Int(n int64) { w.wrote(redcon.AppendInt(w.Out, n)) }

// Fail answers an error.
func (w *Writer) Fail(s string) { w.wrote(redcon.AppendError(w.Out, s)) }

// Array begins an array of n elements.
func (w *Writer) Array(n int) { w.wrote(redcon.AppendArray(w.Out, n)) }

// Flag answers 1 or 0.
func (w *Writer) Flag(b bool) {
	if b {
		w.Int(1)
	} else {
		w.Int(0)
	}
}

// Null answers that there is no value.
func (w *Writer) Null() {
	if w.Proto >= 3 {
		w.wrote(append(w.Out, "_\r\n"...))
		return
	}
	w.wrote(redcon.AppendNull(w.Out))
}

// NullArray is null where an array was expected.
func (w *Writer) NullArray() {
	if w.Proto >= 3 {
		w.Null()
		return
	}
	w.header('*', -1)
}

// Map begins a map of so many pairs: for each, write the key and the value.
func (w *Writer) Map(pairs int) {
	if w.Proto >= 3 {
		w.header('%', pairs)
		return
	}
	w.Array(2 * pairs)
}

// Pair writes one pair of a map.
func (w *Writer) Pair(key, value string) {
	w.Bulk(key)
	w.Bulk(value)
}

// Set begins a set of so many elements.
func (w *Writer) Set(n int) {
	if w.Proto >= 3 {
		w.header('~', n)
		return
	}
	w.Array(n)
}

// Text is a long text for people: verbatim in version 3.
func (w *Writer) Text(s string) {
	if w.Proto >= 3 {
		w.header('=', len(s)+4)
		w.wrote(append(append(append(w.Out, "txt:"...), s...), '\r', '\n'))
		return
	}
	w.Bulk(s)
}

func (w *Writer) header(kind byte, n int) {
	w.wrote(append(strconv.AppendInt(append(w.Out, kind), int64(n), 10), '\r', '\n'))
}

// Bulks answers an array of strings.
func (w *Writer) Bulks(all ...string) {
	w.Array(len(all))
	for _, s := range all {
		w.Bulk(s)
	}
}

// Values answers an array of values.
func (w *Writer) Values(all [][]byte) {
	w.Array(len(all))
	for _, v := range all {
		w.Value(v)
	}
}
