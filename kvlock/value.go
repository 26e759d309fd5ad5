package kvlock

import (
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// newValue returns what a holder stores in the lock's key. It begins with a random text, which is
// all that commit 532478a stores. That release only compares values.
func newValue(node string) []byte {
	return fmt.Appendf(nil, "%s %d %s", rand.Text(), time.Now().UnixMilli(), node)
}

// retired returns the value of a holder that is done. No guard or late renewal matches it. It has
// the same length, so it needs no room.
func retired(value []byte) []byte { return append([]byte("-"), value[1:]...) }

// describe returns what a value tells about its holder.
func describe(value []byte) Info {
	fields := strings.SplitN(string(value), " ", 3)
	if len(fields) < 3 {
		return Info{Held: true}
	}
	ms, err := strconv.ParseInt(fields[1], 10, 64)
	if err != nil {
		return Info{Held: true}
	}
	return Info{Held: true, Node: fields[2], Since: time.UnixMilli(ms)}
}
