package resp

import (
	"bytes"
	"fmt"
	"io"
	"slices"

	"github.com/hessonite/kv"
)

// Limits of what a client may send. They bound memory and work, most tightly before the client has
// authenticated. The parser of redcon, which encodes the replies, has no limits: one packet could
// end the process.
const (
	MaxRequest   = kv.MaxValueSize + kv.MaxKeySize + 64<<10 // all words of one command
	maxWords     = 1 << 20
	MaxLine      = 64 << 10 // of an inline command, and of the numbers in front of words
	wordOverhead = 16       // what a word costs beside its bytes

	unauthWords = 10 // before the password is given, as in Redis
	unauthBytes = 16 << 10
	// Only above these does Redis tell such a client that a length is invalid.
	redisWords = 1<<31 - 1
	redisBytes = 512 << 20

	firstRead, leastRead = 16 << 10, 4 << 10 // free buffer space for a read
	growth               = 1 << 20           // the buffer grows only as bytes arrive
	KeptBuffer           = 1 << 20           // of a client, between two commands
	keptWords            = 1 << 10
)

// protocolError is what the client is told before the connection is closed.
type protocolError string

func (e protocolError) Error() string { return "Protocol error: " + string(e) }

// Reader parses a client's bytes into commands. It does not copy words: they stay in its buffer. It
// resumes a partial command when more bytes arrive, so the caller never waits inside a command.
type Reader struct {
	in  io.Reader
	buf []byte
	pos int // where the current request begins; the bytes before it are consumed

	// Progress in the current request. Offsets count from its beginning.
	at    int
	spans []span
	size  int // of the words so far
	left  int // words; 0: its first line was not read
	next  int // size of the word whose line was read; -1: it was not

	Received int64 // bytes that the server has not counted yet

	words [][]byte
	text  []byte // words that came in lines, without quotes and escapes
}

// span is where a word lies, counted from the beginning of its request.
type span struct{ begin, end uint32 }

// NewReader returns a Reader of the requests in a stream.
func NewReader(in io.Reader) *Reader { return &Reader{in: in, next: -1} }

// Buffered returns how many bytes have arrived that Command has not returned yet.
func (r *Reader) Buffered() int { return len(r.buf) - r.pos }

// Receive reads once. Call it when Command has no whole command. It invalidates earlier words.
func (r *Reader) Receive() error {
	rest := r.Buffered()
	switch {
	case cap(r.buf) > KeptBuffer && rest < KeptBuffer/2:
		r.buf, r.pos = append(make([]byte, 0, max(firstRead, 2*rest)), r.buf[r.pos:]...), 0
	case rest == 0 || cap(r.buf)-len(r.buf) < leastRead:
		r.buf, r.pos = r.buf[:copy(r.buf, r.buf[r.pos:])], 0
	}
	if r.text = r.text[:0]; cap(r.text) > MaxLine {
		r.text = nil
	}
	if cap(r.words) > keptWords {
		r.words = nil
	}
	if len(r.spans) == 0 && cap(r.spans) > keptWords {
		r.spans = nil
	}
	return r.ReadMore()
}

// ReadMore is like Receive, but keeps earlier words valid.
func (r *Reader) ReadMore() error {
	if cap(r.buf)-len(r.buf) < leastRead {
		r.buf = slices.Grow(r.buf, min(max(firstRead, len(r.buf)), growth))
	}
	n, err := r.in.Read(r.buf[len(r.buf):cap(r.buf)])
	r.buf = r.buf[:len(r.buf)+n]
	if n > 0 {
		r.Received += int64(n)
		return nil // the next read repeats the error
	}
	return err
}

// Command returns the words of the next command, or nil if it has not arrived in full. The words
// are valid until the next Receive, their slice until the next Command. unauth selects the limits
// for a client that has not authenticated. An error means that the client broke the protocol.
func (r *Reader) Command(unauth bool) ([][]byte, error) {
	for {
		b := r.buf[r.pos:]
		whole, err := r.request(b, unauth)
		if !whole {
			return nil, err
		}
		r.words = r.words[:0]
		if len(b) > 0 && b[0] != '*' {
			b = r.text
		}
		for _, s := range r.spans {
			r.words = append(r.words, b[s.begin:s.end:s.end])
		}
		r.pos += r.at
		r.at = 0
		r.size = 0
		r.spans = r.spans[:0]
		if len(r.words) > 0 {
			return r.words, nil
		}
	}
}

// request continues to parse a request, and reports whether it is complete.
func (r *Reader) request(b []byte, unauth bool) (whole bool, err error) {
	if r.left == 0 {
		whole, err := r.first(b, unauth)
		if r.left == 0 {
			return whole, err
		}
	}
	for ; r.left > 0; r.left-- {
		if r.next < 0 {
			n, end, err := wordAt(b, r.at)
			switch {
			case end == 0:
				return false, err
			case unauth && n > unauthBytes:
				return false, protocolError("unauthenticated bulk length")
			case n > MaxRequest:
				return false, protocolError("invalid bulk length")
			case r.size+wordOverhead*len(r.spans)+n > MaxRequest:
				return false, protocolError("too big request")
			}
			r.at, r.next = end, n
		}
		end := r.at + r.next
		if end+len("\r\n") > len(b) { // these two bytes are not checked
			return false, nil
		}
		r.spans = append(r.spans, span{uint32(r.at), uint32(end)})
		r.size += r.next
		r.at, r.next = end+len("\r\n"), -1
	}
	return true, nil
}

// first reads the first line of a request. If that is not all of it, left says how many words
// follow.
func (r *Reader) first(b []byte, unauth bool) (whole bool, err error) {
	if n, end, ok := shortSize(b, 0, '*'); ok && n <= unauthWords {
		r.at, r.left = end, n
		return false, nil
	}
	line, end, err := lineAt(b, 0, "too big inline request")
	if end == 0 {
		return false, err
	}
	r.at = end
	if len(line) == 0 {
		return true, nil
	}
	if line[0] != '*' {
		if !r.split(line) {
			return false, protocolError("unbalanced quotes in request")
		}
		return true, nil
	}
	n, err := ParseInt(line[1:])
	switch {
	case err == nil && unauth && n > unauthWords && n <= redisWords:
		return false, protocolError("unauthenticated multibulk length")
	case err != nil || n > maxWords:
		return false, protocolError("invalid multibulk length")
	}
	r.left = max(int(n), 0)
	return r.left == 0, nil
}

// wordAt parses the line with a word's size, and returns where the word begins. end is 0 if the
// line is incomplete.
func wordAt(b []byte, at int) (size, end int, err error) {
	if n, end, ok := shortSize(b, at, '$'); ok {
		return n, end, nil
	}
	line, end, err := lineAt(b, at, "too big bulk count string")
	if end == 0 {
		return 0, 0, err
	}
	if len(line) == 0 || line[0] != '$' {
		return 0, 0, protocolError(fmt.Sprintf("expected '$', got '%s'", Clean(b[at:at+1])))
	}
	n, err := ParseInt(line[1:])
	if err != nil || n < 0 || n > redisBytes {
		return 0, 0, protocolError("invalid bulk length")
	}
	return int(n), end, nil
}

// shortSize is the fast path for a well-formed size of up to four digits.
func shortSize(b []byte, at int, kind byte) (size, end int, ok bool) {
	if at+len("$1\r\n") > len(b) || b[at] != kind || b[at+1] == '0' {
		return 0, 0, false
	}
	b = b[at+1 : min(at+len("$1234\r\n"), len(b))]
	for i, c := range b {
		if c -= '0'; c <= 9 {
			size = 10*size + int(c)
			continue
		}
		if i == 0 || i+1 >= len(b) || b[i] != '\r' || b[i+1] != '\n' {
			break
		}
		return size, at + 1 + i + len("\r\n"), true
	}
	return 0, 0, false
}

// lineAt returns a line without its line break, and where the next one begins. end is 0 if the line
// is incomplete.
func lineAt(b []byte, at int, tooLong string) (line []byte, end int, err error) {
	line = b[at:min(at+MaxLine, len(b))]
	i := bytes.IndexByte(line, '\n')
	if i < 0 {
		if len(line) == MaxLine {
			return nil, 0, protocolError(tooLong)
		}
		return nil, 0, nil
	}
	return bytes.TrimSuffix(line[:i], []byte{'\r'}), at + i + 1, nil
}
