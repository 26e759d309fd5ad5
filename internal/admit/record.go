package admit

import (
	"fmt"
	"sync"
	"time"

	"github.com/hessonite/kv/internal/kverr"
)

// Cause is what cannot keep up with the requests. Package kv documents the values.
type Cause string

// The causes.
const (
	Disk     Cause = "disk"
	Replica  Cause = "replica"
	Sync     Cause = "sync"
	Link     Cause = "link"
	Answers  Cause = "answers"
	Key      Cause = "key"
	Ranges   Cause = "ranges"
	Scans    Cause = "scans"
	Requests Cause = "requests"
)

// Causes lists all causes.
var Causes = [...]Cause{Disk, Replica, Sync, Link, Answers, Key, Ranges, Scans, Requests}

// Describe says in words what cannot keep up. peer is the other node, if the cause has one.
func (c Cause) Describe(peer string) string {
	switch c {
	case Disk:
		return "writes arrive faster than the primary's disk takes them"
	case Replica:
		return fmt.Sprintf("writes arrive faster than replica %q takes them", peer)
	case Sync:
		return "writes are slowed down so that a replica can catch up, and more arrive than that"
	case Link:
		return fmt.Sprintf("writes arrive faster than they can be forwarded to %q", peer)
	case Answers:
		return fmt.Sprintf("%q reads more than the link to it carries", peer)
	case Key:
		return "too many transactions or updates wait for one key"
	case Ranges:
		return "open transactions have scanned more ranges than the primary keeps track of"
	case Scans:
		return "too many scans wait for each other while the key index is built"
	case Requests:
		return fmt.Sprintf("requests of %q arrive faster than they are carried out", peer)
	}
	return fmt.Sprintf("the cause is %q", string(c)) // of a later release
}

// lasts is how long a node counts as overloaded after it has turned a request away.
const lasts = 10 * time.Second

// Record counts the requests that a node has turned away. The zero value is ready for use.
type Record struct {
	mu     sync.Mutex // taken alone
	counts map[Cause]uint64
	cause  Cause // of the last one
	peer   string
	at     time.Time
}

// Refuse counts a request that is turned away, and returns its error.
func (r *Record) Refuse(c Cause, peer string) error {
	r.mu.Lock()
	if r.counts == nil {
		r.counts = map[Cause]uint64{}
	}
	r.counts[c]++
	r.cause = c
	r.peer = peer
	r.at = time.Now()
	r.mu.Unlock()
	return fmt.Errorf("%w: %s", kverr.ErrOverloaded, c.Describe(peer))
}

// Status tells whether a node is overloaded.
type Status struct {
	Cause   Cause // empty if it is not
	Peer    string
	Refused map[Cause]uint64 // has every cause
}

// Status returns the counts, and the cause of the last refusal if that is recent.
func (r *Record) Status() Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := Status{Refused: map[Cause]uint64{}}
	for _, c := range Causes {
		s.Refused[c] = r.counts[c]
	}
	if time.Since(r.at) < lasts {
		s.Cause, s.Peer = r.cause, r.peer
	}
	return s
}
