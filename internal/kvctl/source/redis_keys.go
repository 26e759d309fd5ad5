package source

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
)

// Redis counts the answers that it has yet to send towards its maxmemory, and evicts keys to stay
// below that. So an import learns the sizes first, and never asks for much at once.
const (
	// minAsk is the size of the buffer that Redis keeps for each client anyway.
	minAsk = 16 << 10
	maxAsk = 1 << 20
	// answerBytes is what the answers about a key take beside its value.
	answerBytes = 32
	// maxPasses is how often a long value is read before it counts as changing all the time.
	maxPasses = 5
)

var errChanging = errors.New("the value is long, and has changed each time that it was read")

// redisKeys copies the keys of one database.
type redisKeys struct {
	resp
	ask int // how many bytes it asks for at once
}

// askFor returns a small share of the memory that a server has left, by its INFO. Small steps cost
// round trips, so only a server that is nearly full, or does not tell, gets the smallest.
func askFor(info map[string]string) int {
	limit, noLimit := strconv.ParseInt(info["maxmemory"], 10, 64)
	used, noUse := strconv.ParseInt(info["used_memory"], 10, 64)
	switch {
	case noLimit != nil || noUse != nil:
		return minAsk
	case limit == 0:
		return maxAsk
	}
	return int(min(max((limit-used)/64, minAsk), maxAsk))
}

// copyAll copies the keys of each step of a SCAN.
func (c redisKeys) copyAll(to Sink) error {
	cursor := "0"
	for {
		next, keys, err := c.scan(cursor)
		if err != nil {
			return err
		}
		if err := c.copyKeys(keys, to); err != nil {
			return err
		}
		if next == "0" {
			return nil
		}
		cursor = next
	}
}

// scan returns one step of a SCAN. next is "0" after the last one.
func (c redisKeys) scan(cursor string) (next string, keys []string, _ error) {
	c.send("SCAN", cursor, "COUNT", "100")
	if _, err := c.number("*"); err != nil {
		return "", nil, err
	}
	nextCursor, err := c.bytes()
	if err != nil {
		return "", nil, err
	}
	count, err := c.number("*")
	if count > 1<<16 { // also if the number is out of range
		return "", nil, errNoRedis
	}
	if err != nil {
		return "", nil, err
	}
	for range count {
		key, err := c.bytes()
		if err != nil {
			return "", nil, err
		}
		keys = append(keys, string(key))
	}
	return string(nextCursor), keys, nil
}

// copyKeys copies keys in portions whose values fit into c.ask together.
func (c redisKeys) copyKeys(keys []string, to Sink) error {
	sizes, err := c.sizes(keys)
	if err != nil {
		return err
	}
	for len(keys) > 0 {
		count := 1
		sum := sizes[0]
		for count < len(keys) && sum+sizes[count]+answerBytes <= c.ask {
			sum += sizes[count] + answerBytes
			count++
		}
		switch {
		case sum > kv.MaxValueSize:
			to.LeaveOut([]byte(keys[0]), TooLong)
		case sum > c.ask:
			err = c.copyLong(keys[0], to)
		default:
			err = c.copyWhole(keys[:count], to)
		}
		if err != nil {
			return err
		}
		keys = keys[count:]
		sizes = sizes[count:]
	}
	return nil
}

// sizes returns the lengths of the keys' strings. If the user lacks the command, each counts as
// long.
func (c redisKeys) sizes(keys []string) ([]int, error) {
	for _, key := range keys {
		c.send("STRLEN", key)
	}
	sizes := make([]int, len(keys))
	for i := range sizes {
		size, err := c.number(":")
		if refused(err) && !wrongType(err) {
			size = int64(c.ask) + 1
		} else if err != nil && !wrongType(err) {
			return nil, err
		}
		sizes[i] = int(min(max(size, 0), kv.MaxValueSize+1))
	}
	return sizes, nil
}

// copyWhole asks for all values at once.
func (c redisKeys) copyWhole(keys []string, to Sink) error {
	asked := time.Now()
	for _, key := range keys {
		c.send("TYPE", key)
		c.send("PTTL", key)
		c.send("GET", key) // last, so that no command of ours finds a long answer waiting
	}
	for _, key := range keys {
		kind, err := c.bytes()
		if err != nil {
			return err
		}
		ttl, err := c.number(":")
		if err != nil {
			return err
		}
		value, err := c.bytes()
		switch {
		case wrongType(err):
			to.LeaveOut([]byte(key), fmt.Sprintf("the key holds a %.20s, and only strings are "+
				"carried over", kind))
			continue
		case errors.Is(err, errLongBulk):
			to.LeaveOut([]byte(key), TooLong)
			continue
		case err != nil:
			return err
		}
		if err := putString(to, key, value, asked, ttl); err != nil {
			return err
		}
	}
	return nil
}

// putString passes a key to the sink. ttl is the answer to a PTTL that was sent at the time asked.
func putString(to Sink, key string, value []byte, asked time.Time, ttl int64) error {
	e := admin.Entry{Key: []byte(key), Value: value}
	if value == nil || ttl == -2 { // it has gone meanwhile
		return nil
	}
	if ttl >= 0 {
		e.Expires = asked.UnixMilli() + ttl
	}
	return to.Put(e)
}

// copyLong copies one value in pieces.
func (c redisKeys) copyLong(key string, to Sink) error {
	value, err := c.steadyValue(key)
	switch {
	case errors.Is(err, errLongBulk), errors.Is(err, errChanging):
		to.LeaveOut([]byte(key), err.Error())
		return nil
	case refused(err), err == nil && len(value) == 0: // GET tells why, or is all that the user has
		return c.copyWhole([]string{key}, to)
	case err != nil:
		return err
	}
	asked := time.Now()
	c.send("PTTL", key)
	ttl, err := c.number(":")
	if err != nil {
		return err
	}
	return putString(to, key, value, asked, ttl)
}

// steadyValue reads a value until two passes agree, because a writer may replace it between two
// pieces. WATCH would tell that too, but a user who may only read lacks it.
func (c redisKeys) steadyValue(key string) ([]byte, error) {
	var last []byte
	for range maxPasses {
		value, err := c.pieces(key)
		if err != nil || bytes.Equal(value, last) {
			return value, err
		}
		last = value
	}
	return nil, errChanging
}

// pieces reads a value once, c.ask bytes at a time.
func (c redisKeys) pieces(key string) (value []byte, _ error) {
	for len(value) <= kv.MaxValueSize {
		piece, err := c.call("GETRANGE", key, strconv.Itoa(len(value)),
			strconv.Itoa(len(value)+c.ask-1))
		value = append(value, piece...)
		if err != nil || len(piece) < c.ask {
			return value, err
		}
	}
	return nil, errLongBulk
}
