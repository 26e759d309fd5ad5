package kvlock

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// The lock's key holds one of these.
//
//	RANDOM                     a holder of v0.2
//	?ID                        a claim that has no token yet
//	+ID TOKEN UNIX-MILLI NODE  a holder
//	-ID TOKEN UNIX-MILLI NODE  a holder that has called ReleaseAt
//
// An ID is RANDOM/TTL, with the longest time that the key is meant to last, in milliseconds. Up to
// v0.4 it is RANDOM alone.

func withTTL(random string, ttl time.Duration) string {
	return random + "/" + strconv.FormatInt(ttl.Milliseconds()+1, 10)
}

// ttlOf returns the TTL in the value of a lock's key, or 0 if it has none.
func ttlOf(value []byte) time.Duration {
	id, _, _ := bytes.Cut(value, []byte(" "))
	_, digits, _ := bytes.Cut(id, []byte("/"))
	ms, err := strconv.ParseUint(string(digits), 10, 43) // more would overflow a Duration
	if err != nil {
		return 0
	}
	if ttl := time.Duration(ms) * time.Millisecond; id[0] != '?' || ttl < maxPending {
		return ttl
	}
	return maxPending
}

func pendingValue(id string) []byte { return []byte("?" + id) }

func heldValue(id string, token uint64, since time.Time, node string) []byte {
	return fmt.Appendf(nil, "+%s %d %d %s", id, token, since.UnixMilli(), node)
}

// retired returns the value of a holder that is done, and keeps the lock taken for so long. No
// guard or late renewal matches it.
func retired(held []byte, keep time.Duration) []byte {
	id, rest, _ := strings.Cut(string(held[1:]), " ")
	random, _, _ := strings.Cut(id, "/")
	return []byte("-" + withTTL(random, keep) + " " + rest)
}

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
