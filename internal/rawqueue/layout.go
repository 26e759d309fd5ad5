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

// The beginnings of the places of jobs. Their hash tag is the job's ID or its lane, so a job stays
// in its slot while it waits and runs.
//
// A consumer of 557936d6 would drop the fields that it does not know. Jobs that need such fields
// have places of a new kind, which that consumer ignores.
const (
	waiting, newWaiting = "j/w/", "j/x/" // then the due time and the job's ID
	running, newRunning = "j/r/", "j/s/" // then the consumer, the number of the claim, and the ID
	dead, newDead       = "d/", "e/"     // then the job's ID

	// The records of finished jobs: see finishedPlace.
	cancelled, done = "z/c/", "z/d/"

	// In these, the lane comes first. The place of a running job is its seat in the lane.
	laneWaiting, laneRunning = "l/w/", "j/t/"
)

// The beginnings of other places.
const (
	Watched    = "j/"   // by consumers
	Consumers  = "j/c/" // then the consumer; the key expires with its lease
	Cancelled  = "j/k/" // then the place where the job ran
	Paused     = "j/p"
	Turns      = "j/o/" // then the time and the lane
	Bells      = "j/b/" // then the lane
	heads      = "l/h/" // then the lane; holds the place of its turn
	dueTimes   = "l/i/" // then the lane and the ID of a waiting job; holds its due time
	uniques    = "u/"   // then the key of Unique
	coalescing = "k/"   // then the key of Coalesce
	schedules  = "p/"   // then the name of a periodic job
	crons      = "c/"   // likewise, with Cron; a consumer of 557936d6 would end such a series
	failing    = "f/"   // then the job's ID
	overdue    = "o/"   // then the place where the job runs
	failures   = "n/failed"
	losses     = "n/lost"
)

// maxPlace is longer than the place of any job.
const maxPlace = 4 * maxID

// State says what a job is doing.
type State int

// The states. A place that holds no job has the state 0.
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
	{cancelled, IsCancelled}, {done, IsDone},
}

// StateOf returns the state of the job at a place.
func StateOf(place string) State {
	for _, k := range kinds {
		if strings.HasPrefix(place, k.prefix) {
			return k.state
		}
	}
	return 0
}

// Lines are the kinds of places in which jobs wait by their due time alone.
var Lines = [...]string{waiting, newWaiting}

// InLine returns what follows the kind in such a place, or in a turn. That sorts the jobs of all
// Lines together.
func InLine(place string) string { return place[min(len(place), len(waiting)):] }

// kindFor returns the kind of place that fits an ID.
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

func waitingPlace(id string, due time.Time) string {
	if l := laneOfID(id); l != "" {
		return l.in(laneWaiting) + dueText(due) + "/" + id
	}
	return kindFor(id, waiting, newWaiting) + dueText(due) + "/{" + id + "}"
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
	number := strconv.FormatUint(c.Number, 10)
	if l := laneOfID(id); l != "" {
		return l.in(laneRunning) + c.Consumer + "/" + number + "/" + id
	}
	return kindFor(id, running, newRunning) + c.Consumer + "/" + number + "/{" + id + "}"
}

// ClaimOf returns the claim in the place of a running job.
func ClaimOf(place string) (c Claim) {
	if parts := strings.Split(place, "/"); len(parts) >= 3 {
		c.Consumer = parts[len(parts)-3]
		c.Number, _ = strconv.ParseUint(parts[len(parts)-2], 10, 64)
	}
	return c
}

func deadPlace(id string) string { return kindFor(id, dead, newDead) + "{" + id + "}" }

// DeadKey returns the key that a job has if it is dead. For a text that is no ID, no job has it.
func (q Queue) DeadKey(id string) []byte {
	if !isID(id) {
		id = ""
	}
	return q.Key(deadPlace(id))
}

// IDOf returns the ID in the place of a job.
func IDOf(place string) string {
	return strings.TrimSuffix(place[strings.LastIndexAny(place, "/{")+1:], "}")
}
