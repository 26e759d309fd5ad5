package kvqueue

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// This file has the stored format, which docs/reference/formats.md describes.

// layout makes the keys of one queue. It is the queue's prefix. All keys of one job have its ID as
// their hash tag, so a job stays in its group.
type layout string

// The kinds of keys. Consumers watch those that begin with "j/".
const (
	watched   = "j/"
	waiting   = "j/w/" // then the due time and the job's ID
	running   = "j/r/" // then the consumer, the number of the claim, and the job's ID
	consumers = "j/c/" // then the consumer; the key expires with its lease
	dead      = "d/"   // then the job's ID
	uniques   = "u/"   // then the key of Unique; holds the job's ID
	schedules = "p/"   // then the name of a periodic job
	failures  = "n/failed"
	losses    = "n/lost"
)

func (l layout) key(kind, rest string) []byte { return []byte(string(l) + kind + rest) }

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

// waitingName is what follows the kind in the key of a waiting job.
func waitingName(due time.Time, id string) string { return dueText(due) + "/{" + id + "}" }

// dueOf returns the time in such a name.
func dueOf(name string) time.Time {
	digits, _, _ := strings.Cut(name, "/")
	micros, _ := strconv.ParseInt(digits, 10, 64)
	return time.UnixMicro(micros)
}

func runningName(consumer string, claim uint64, id string) string {
	return consumer + "/" + strconv.FormatUint(claim, 10) + "/{" + id + "}"
}

func consumerOf(runningName string) string {
	consumer, _, _ := strings.Cut(runningName, "/")
	return consumer
}

func (l layout) dead(id string) []byte { return l.key(dead, "{"+id+"}") }

// idOf returns the ID in the name of a job.
func idOf(name string) string {
	return strings.TrimSuffix(name[strings.LastIndexByte(name, '{')+1:], "}")
}

// entry is what the key of a job holds, whether it waits, runs or is dead.
type entry struct {
	history
	data []byte // the value, as JSON
}

type history struct {
	Failed   int       `json:"failed,omitempty"` // tries
	Lost     int       `json:"lost,omitempty"`   // leases
	Error    string    `json:"error,omitempty"`  // of the last try
	Died     time.Time `json:"died,omitzero"`
	Unique   []byte    `json:"unique,omitempty"`
	Schedule string    `json:"schedule,omitempty"` // the name of a periodic job
	Period   time.Time `json:"period,omitzero"`    // when its period began
}

const (
	entryFormat = "1 "
	noHistory   = "{} "
)

// encode returns text such as: 1 {"failed":1,"error":"timeout"} {"To":"ann@example.com"}
func (e entry) encode() []byte {
	head, _ := json.Marshal(e.history) // fails only for years above 9999, which nothing here has
	return bytes.Join([][]byte{append([]byte(entryFormat), head...), e.data}, []byte(" "))
}

// decodeEntry keeps all of a text that it does not know as the data, so nothing of it is lost.
func decodeEntry(b []byte) (e entry, known bool) {
	rest, known := bytes.CutPrefix(b, []byte(entryFormat))
	if data, fresh := bytes.CutPrefix(rest, []byte(noHistory)); known && fresh {
		return entry{data: data}, true
	}
	d := json.NewDecoder(bytes.NewReader(rest))
	if known && d.Decode(&e.history) == nil {
		if e.data, known = bytes.CutPrefix(rest[d.InputOffset():], []byte(" ")); known {
			return e, true
		}
	}
	return entry{data: b}, false
}
