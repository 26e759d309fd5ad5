package kvlock

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

const keyPrefix, counterSuffix = "kvlock:", ":token"

// maxName leaves space in a key for the name, its tag, and the text around them.
const maxName = kv.MaxKeySize/2 - 16

// keys are where a lock is stored. Their form must never change: processes of different releases
// have to exclude each other.
type keys struct {
	lock  []byte // holds the holder's value, and expires
	token []byte // the counter, in which v0.2 has kept the last token
}

// seat returns the key of a seat. It begins with the lock's key, so one watch covers both.
func (k keys) seat(i int) []byte {
	return strconv.AppendInt(append(slices.Clip(k.lock), '#'), int64(i), 10)
}

// index returns the number of the seat with that key, theLock, or nowhere.
func (k keys) index(key []byte) int {
	if bytes.Equal(key, k.lock) {
		return theLock
	}
	i, err := strconv.Atoi(string(key[bytes.LastIndexByte(key, '#')+1:]))
	if err != nil || i < 0 || i >= numSeats || !bytes.Equal(key, k.seat(i)) {
		return nowhere
	}
	return i
}

// locate checks the arguments that all calls have, and returns the keys of the lock.
func locate(n *kv.Node, name string) (keys, error) {
	if n == nil {
		return keys{}, fmt.Errorf("%w: a lock needs a node", kv.ErrInvalid)
	}
	return keysOf(name)
}

func keysOf(name string) (keys, error) {
	switch {
	case name == "":
		return keys{}, fmt.Errorf("%w: a lock needs a name", kv.ErrInvalid)
	case len(name) > maxName:
		return keys{}, fmt.Errorf("%w: a lock's name of %d bytes, at most %d",
			kv.ErrTooLarge, len(name), maxName)
	}
	stem := keyPrefix + "{" + tagOf(name) + "}" + name
	return keys{lock: []byte(stem + ":lock"), token: []byte(stem + counterSuffix)}, nil
}

// tagOf returns a tag that leads to the slot of name.
func tagOf(name string) string {
	_, rest, _ := strings.Cut(name, "{")
	if tag, _, closed := strings.Cut(rest, "}"); closed && tag != "" {
		return tag
	}
	if !strings.Contains(name, "}") {
		return name
	}
	// The whole name decides, but no tag can hold a closing brace. The lowest number with the same
	// slot stands in. Each slot has one of at most six digits.
	slot := cluster.KeySlot([]byte(name))
	var buf [8]byte
	for i := int64(0); ; i++ {
		if tag := strconv.AppendInt(buf[:0], i, 10); cluster.KeySlot(tag) == slot {
			return string(tag)
		}
	}
}
