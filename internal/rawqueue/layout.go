package rawqueue

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Root is what the keys of all queues begin with.
const Root = "kvqueue/"

// Queue is the prefix of the keys of one queue. What follows it in a key of the store is called a
// queue key, or qkey in the code.
type Queue string

var validName = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,100}$`)

// IsName reports whether a queue or a schedule may have a name.
func IsName(name string) bool { return validName.MatchString(name) }

// Named returns the queue with a name that IsName accepts.
func Named(name string) Queue { return Queue(Root + name + "/") }

// Locate returns the queue of a key, and its queue key. Both are empty for a key of no queue.
func Locate(key []byte) (Queue, string) {
	rest, ours := strings.CutPrefix(string(key), Root)
	if name, qkey, found := strings.Cut(rest, "/"); ours && found && IsName(name) {
		return Named(name), qkey
	}
	return "", ""
}

// Key returns the store's key for a queue key.
func (q Queue) Key(qkey string) []byte { return []byte(string(q) + qkey) }

// QueueKey undoes Key.
func (q Queue) QueueKey(key []byte) string { return string(key[len(q):]) }

// The beginnings of the queue keys of jobs. Their hash tag is the job's ID or its lane, so a job
// stays in its slot while it waits and runs.
//
// A job with the mark markNew in its ID has queue keys of the second kind: see kindFor.
const (
	waiting, newWaiting = "j/w/", "j/x/" // then the due time and the job's ID
	running, newRunning = "j/r/", "j/s/" // then the consumer, the number of the claim, and the ID
	dead, newDead       = "d/", "e/"     // then the job's ID

	// The records of finished jobs: see finished.go.
	cancelled, done           = "z/c/", "z/d/"
	cancelledByEnd, doneByEnd = "z/c-/", "z/d-/"

	// In these, the lane comes first. PerLane counts the running ones.
	laneWaiting, laneRunning = "l/w/", "j/t/"
)

// The beginnings of other queue keys.
const (
	Watched       = "j/"   // by consumers
	Consumers     = "j/c/" // then the consumer; the key expires with its lease
	Cancelled     = "j/k/" // then the queue key where the job ran
	Paused        = "j/p"
	RunQueue      = "j/o/" // then the time and the lane
	ReadyFlags    = "j/b/" // then the lane
	entryPointers = "l/h/" // then the lane; holds the queue key of its entry in RunQueue
	dueTimes      = "l/i/" // then the lane and the ID of a waiting job; holds its due time
	uniques       = "u/"   // then the key of Unique
	coalescing    = "k/"   // then the key of Coalesce
	schedules     = "p/"   // then the name of a periodic job
	crons         = "c/"   // likewise, with Cron
	declarations  = "h/"   // likewise, of Periodic: see held.go
	failing       = "f/"   // then the job's ID
	died          = "m/d/" // likewise, of a job that has died lately
	panicked      = "m/p/" // likewise
	incompatible  = "m/u/" // likewise, of a job that waits because of unknown fields
	overdue       = "o/"   // then the queue key where the job runs
	failures      = "n/failed"
	types         = "n/types" // see Types
	losses        = "n/lost"
)

// maxQueueKey is longer than the queue key of any job.
const maxQueueKey = 4 * maxID

// State says what a job is doing.
type State int

// The states. A queue key that holds no job has the state 0.
const (
	IsWaiting State = iota + 1
	IsRunning
	IsDead
	IsDone
	IsCancelled
)

// IsFinished reports whether only the record of a job is left.
func (s State) IsFinished() bool { return s == IsDone || s == IsCancelled }

func (s State) String() string {
	if s < IsWaiting || s > IsCancelled {
		return "any"
	}
	return [...]string{"waiting", "running", "dead", "done", "cancelled"}[s-IsWaiting]
}

// kinds lists where jobs can be, in the order of their keys.
var kinds = [...]struct {
	prefix string
	state  State
}{
	{dead, IsDead}, {newDead, IsDead},
	{running, IsRunning}, {newRunning, IsRunning}, {laneRunning, IsRunning},
	{waiting, IsWaiting}, {newWaiting, IsWaiting}, {laneWaiting, IsWaiting},
	{cancelledByEnd, IsCancelled}, {cancelled, IsCancelled}, {doneByEnd, IsDone}, {done, IsDone},
}

// StateOf returns the state of the job at a queue key.
func StateOf(qkey string) State {
	for _, k := range kinds {
		if strings.HasPrefix(qkey, k.prefix) {
			return k.state
		}
	}
	return 0
}

// TimeOrdered are the kinds of queue keys in which jobs wait by their due time alone.
var TimeOrdered = [...]string{waiting, newWaiting}

// SortKey returns what follows the kind in such a queue key, or in a run-queue entry. That sorts
// the jobs of all TimeOrdered together.
func SortKey(qkey string) string { return qkey[min(len(qkey), len(waiting)):] }

// kindFor returns the kind of queue key that fits an ID.
func kindFor(id, old, new string) string {
	if hasMark(id, markNew) {
		return new
	}
	return old
}

// maxDue is the last microsecond that a key has digits for, in the year 5138.
const maxDue, dueDigits = 1e17 - 1, 17

// dueText sorts as the times do. It is rounded up, so that no job starts early.
func dueText(due time.Time) string {
	if due.After(time.UnixMicro(maxDue)) {
		due = time.UnixMicro(maxDue)
	} else if due.Before(time.Unix(0, 0)) {
		due = time.Unix(0, 0)
	}
	return fmt.Sprintf("%017d", due.Add(time.Microsecond-1).UnixMicro())
}

func waitingKey(id string, due time.Time) string {
	if l := laneOfID(id); l != "" {
		return l.in(laneWaiting) + dueText(due) + "/" + id
	}
	return kindFor(id, waiting, newWaiting) + dueText(due) + "/{" + id + "}"
}

// DueOf returns the time in the queue key of a waiting job.
func DueOf(qkey string) time.Time {
	rest := qkey[:max(0, strings.LastIndexByte(qkey, '/'))]
	micros, _ := strconv.ParseInt(rest[strings.LastIndexByte(rest, '/')+1:], 10, 64)
	return time.UnixMicro(micros)
}

// Claim names one transaction in which a consumer takes jobs.
type Claim struct {
	Consumer string
	Number   uint64
}

// NextClaimNumber returns the number of a consumer's claim, given that of its last one. It is the
// time in microseconds, unless the time has not advanced. So the key of a running job tells when
// its try began, and a claim need not encode the job anew.
func NextClaimNumber(last uint64, now time.Time) uint64 {
	return max(last+1, uint64(max(now.UnixMicro(), 0)))
}

// began undoes NextClaimNumber. It is zero for the claims of v0.7, which count from 1.
func (c Claim) began() time.Time {
	const beyondCounts = 1e12
	if c.Number < beyondCounts || c.Number > maxDue {
		return time.Time{}
	}
	return time.UnixMicro(int64(c.Number))
}

// QueueKey returns where a job of the claim runs. No other claim has that queue key, so it serves
// as the token of a try.
func (c Claim) QueueKey(id string) string {
	number := strconv.FormatUint(c.Number, 10)
	if l := laneOfID(id); l != "" {
		return l.in(laneRunning) + c.Consumer + "/" + number + "/" + id
	}
	return kindFor(id, running, newRunning) + c.Consumer + "/" + number + "/{" + id + "}"
}

// ClaimOf returns the claim in the queue key of a running job.
func ClaimOf(qkey string) (c Claim) {
	if parts := strings.Split(qkey, "/"); len(parts) >= 3 {
		c.Consumer = parts[len(parts)-3]
		c.Number, _ = strconv.ParseUint(parts[len(parts)-2], 10, 64)
	}
	return c
}

func deadKey(id string) string { return kindFor(id, dead, newDead) + "{" + id + "}" }

// DeadKey returns the key that a job has if it is dead. For a text that is no ID, no job has it.
func (q Queue) DeadKey(id string) []byte {
	if !isID(id) {
		id = ""
	}
	return q.Key(deadKey(id))
}

// IDOf returns the ID in the queue key of a job.
func IDOf(qkey string) string {
	return strings.TrimSuffix(qkey[strings.LastIndexAny(qkey, "/{")+1:], "}")
}
