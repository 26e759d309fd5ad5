package kvlock

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// The lock's key holds one of these. v0.2 only compares values, so it accepts them all.
//
//	RANDOM                         a holder of v0.2
//	?RANDOM                        a claim that has no token yet
//	+RANDOM TOKEN UNIX-MILLI NODE  a holder
//	-RANDOM TOKEN UNIX-MILLI NODE  a holder that has called ReleaseAt

func pendingValue(id string) []byte { return []byte("?" + id) }

func heldValue(id string, token uint64, node string) []byte {
	return fmt.Appendf(nil, "+%s %d %d %s", id, token, time.Now().UnixMilli(), node)
}

// retired returns the value of a holder that is done. No guard or late renewal matches it.
func retired(held []byte) []byte { return append([]byte("-"), held[1:]...) }

// describe returns who holds a lock, from the values of its key and of its counter.
func describe(value, counter []byte) Info {
	if value == nil || bytes.HasPrefix(value, []byte("?")) {
		return Info{}
	}
	if fields := strings.SplitN(string(value), " ", 4); len(fields) == 4 {
		token, badToken := strconv.ParseUint(fields[1], 10, 64)
		ms, badTime := strconv.ParseInt(fields[2], 10, 64)
		if badToken == nil && badTime == nil {
			return Info{Held: true, Node: fields[3], Since: time.UnixMilli(ms), Token: token}
		}
	}
	token, _ := strconv.ParseUint(string(counter), 10, 64)
	return Info{Held: true, Token: token}
}

// ticket is what a seat holds: a waiter's arrival in 16 hexadecimal digits, and a random text. So
// tickets sort by arrival.
type ticket []byte

func newTicket(arrival int64) ticket { return fmt.Appendf(nil, "%016x%s", arrival, rand.Text()) }

func (t ticket) after(other ticket) bool { return bytes.Compare(t, other) > 0 }

// arrival is 0 for anything but a ticket. Its limit leaves room to count on.
func (t ticket) arrival() int64 {
	if len(t) < 16 {
		return 0
	}
	arrival, err := strconv.ParseUint(string(t[:16]), 16, 62)
	if err != nil {
		return 0
	}
	return int64(arrival)
}
