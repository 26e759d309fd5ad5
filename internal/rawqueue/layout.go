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

// Queue is the prefix of the keys of one queue. What follows it in a key is called a place.
type Queue string

var validName = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,100}$`)

// IsName reports whether a queue or a schedule may have a name.
func IsName(name string) bool { return validName.MatchString(name) }

// Named returns the queue with a name that IsName accepts.
func Named(name string) Queue { return Queue(Root + name + "/") }

// Locate returns the queue of a key, and its place. Both are empty for a key of no queue.
func Locate(key []byte) (Queue, string) {
	rest, ours := strings.CutPrefix(string(key), Root)
	if name, place, found := strings.Cut(rest, "/"); ours && found && IsName(name) {
		return Named(name), place
	}
	return "", ""
}

// Key returns the key of a place.
func (q Queue) Key(place string) []byte { return []byte(string(q) + place) }

// Place undoes Key.
func (q Queue) Place(key []byte) string { return string(key[len(q):]) }

// The beginnings of places. All places of one job have its ID as their hash tag, so a job stays in
// its slot.
const (
	Watched   = "j/"   // by consumers
	Waiting   = "j/w/" // then the due time and the job's ID
	Running   = "j/r/" // then the consumer, the number of the claim, and the job's ID
	Consumers = "j/c/" // then the consumer; the key expires with its lease
	Dead      = "d/"   // then the job's ID
	uniques   = "u/"   // then the key of Unique
	schedules = "p/"   // then the name of a periodic job
	failing   = "f/"   // then the job's ID
	overdue   = "o/"   // then the place where the job runs
	failures  = "n/failed"
	losses    = "n/lost"
)

// State says what a job is doing.
type State int

// The states. A place that holds no job has the state 0.
const (
	IsWaiting State = iota + 1
	IsRunning
	IsDead
)

// StateOf returns the state of the job at a place.
func StateOf(place string) State {
	switch {
	case strings.HasPrefix(place, Waiting):
		return IsWaiting
	case strings.HasPrefix(place, Running):
		return IsRunning
	case strings.HasPrefix(place, Dead):
		return IsDead
	}
	return 0
}

// maxDue is the last microsecond that a key has digits for, in the year 5138.
const maxDue = 1e17 - 1

// dueText sorts as the times do. It is rounded up, so that no job starts early.
func dueText(due time.Time) string {
	if due.After(time.UnixMicro(maxDue)) {
		due = time.UnixMicro(maxDue)
	} else if due.Before(time.Unix(0, 0)) {
		due = time.Unix(0, 0)
	}
	return fmt.Sprintf("%017d", due.Add(time.Microsecond-1).UnixMicro())
}

func waitingPlace(id string, due time.Time) string {
	return Waiting + dueText(due) + "/{" + id + "}"
}

// DueOf returns the time in the place of a waiting job.
func DueOf(place string) time.Time {
	rest := place[:max(0, strings.LastIndexByte(place, '/'))]
	micros, _ := strconv.ParseInt(rest[strings.LastIndexByte(rest, '/')+1:], 10, 64)
	return time.UnixMicro(micros)
}

// Claim names one transaction in which a consumer takes jobs.
type Claim struct {
	Consumer string
	Number   uint64
}

// Place returns where a job of the claim runs. No other claim has that place, so it serves as the
// token of a try.
func (c Claim) Place(id string) string {
	return Running + c.Consumer + "/" + strconv.FormatUint(c.Number, 10) + "/{" + id + "}"
}

// ClaimOf returns the claim in the place of a running job.
func ClaimOf(place string) (c Claim) {
	if parts := strings.Split(place, "/"); len(parts) >= 3 {
		c.Consumer = parts[len(parts)-3]
		c.Number, _ = strconv.ParseUint(parts[len(parts)-2], 10, 64)
	}
	return c
}

func deadPlace(id string) string { return Dead + "{" + id + "}" }

// IDOf returns the ID in the place of a job.
func IDOf(place string) string {
	return strings.TrimSuffix(place[strings.LastIndexAny(place, "/{")+1:], "}")
}
