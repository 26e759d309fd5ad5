package source

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
)

// redisStall is how long a server may be silent.
const redisStall = time.Minute

// resp speaks the little of Redis' protocol that an import needs. A client library would be in the
// go.mod of every program that embeds the store.
type resp struct {
	r *bufio.Reader
	w *bufio.Writer
}

// patientConn gives each read and write redisStall.
type patientConn struct{ net.Conn }

func (c patientConn) Read(b []byte) (int, error) {
	_ = c.SetReadDeadline(time.Now().Add(redisStall))
	return c.Conn.Read(b)
}

func (c patientConn) Write(b []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(redisStall))
	return c.Conn.Write(b)
}

// redisError is an error that the server has sent.
type redisError string

func (e redisError) Error() string { return fmt.Sprintf("Redis answers: %.200s", string(e)) }

func refused(err error) bool { return errors.As(err, new(redisError)) }

// wrongType reports whether a command for strings has met a key of another type.
func wrongType(err error) bool {
	refusal, _ := errors.AsType[redisError](err)
	return strings.HasPrefix(string(refusal), "WRONGTYPE")
}

var (
	errNoRedis  = errors.New("the answer is not that of Redis; for TLS, write rediss://")
	errLongBulk = errors.New(TooLong)
)

// send queues a command. The next read sends it.
func (c resp) send(words ...string) {
	fmt.Fprintf(c.w, "*%d\r\n", len(words))
	for _, word := range words {
		fmt.Fprintf(c.w, "$%d\r\n%s\r\n", len(word), word)
	}
}

// head reads the first line of a reply, which must be of one of the kinds.
func (c resp) head(kinds string) (kind byte, rest string, err error) {
	if err := c.w.Flush(); err != nil {
		return 0, "", err
	}
	line, err := c.r.ReadSlice('\n')
	if err != nil {
		return 0, "", fmt.Errorf("%w (%w)", errNoRedis, err)
	}
	rest = strings.TrimRight(string(line[1:]), "\r\n")
	if line[0] == '-' {
		return 0, "", redisError(rest)
	}
	if strings.IndexByte(kinds, line[0]) < 0 {
		return 0, "", errNoRedis
	}
	return line[0], rest, nil
}

// number reads an integer (":"), or the length of an array ("*").
func (c resp) number(kind string) (int64, error) {
	_, text, err := c.head(kind)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(text, 10, 64)
}

// bytes reads a string. It returns nil for none, and passes over one that is too long.
func (c resp) bytes() ([]byte, error) {
	kind, text, err := c.head("+$")
	if err != nil || kind == '+' {
		return []byte(text), err
	}
	size, err := strconv.ParseInt(text, 10, 32)
	if err != nil || size < 0 {
		return nil, err
	}
	if size > kv.MaxValueSize {
		if _, err := io.CopyN(io.Discard, c.r, size+2); err != nil {
			return nil, err
		}
		return nil, errLongBulk
	}
	b := make([]byte, size+2)
	_, err = io.ReadFull(c.r, b)
	return b[:size], err
}
