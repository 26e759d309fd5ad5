package rawqueue

import (
	"bytes"
	"encoding/json"
	"strings"
	"time"
)

// Entry is what the key of a job holds, in any state.
type Entry struct {
	History
	Data []byte // the value, as JSON
}

// History is what the queue knows of a job. One that v0.6 has stored lacks the fields after
// Coalesce.
type History struct {
	Failed   int        `json:"failed,omitempty"` // tries, since the last Retry
	Lost     int        `json:"lost,omitempty"`   // leases, since its handler last returned
	Error    string     `json:"error,omitempty"`  // of the last try
	Died     time.Time  `json:"died,omitzero"`
	Unique   []byte     `json:"unique,omitempty"`
	Schedule SeriesName `json:"schedule,omitempty"` // the name of a periodic job
	Period   time.Time  `json:"period,omitzero"`    // when its period began

	// Since is when the job came back to wait, in Unix milliseconds. A time in the future shows
	// that a clock was ahead, and by how much.
	Since int64 `json:"since,omitempty"`
	// Blocked says that the job may have to wait for a twin: see twin.go.
	Blocked bool `json:"behind,omitempty"`
	// Snoozed says that the last try has asked for the pause, and has not failed.
	Snoozed bool `json:"snoozed,omitempty"`
	// Trace stands for the trace of the call that has put the job.
	Trace string `json:"trace,omitempty"`
	// Keep is the producer's KeepDone. Created is set only with that, and Started and Finished only
	// in the record of a finished job.
	Keep     time.Duration `json:"keep,omitempty"`
	Created  time.Time     `json:"created,omitzero"`
	Started  time.Time     `json:"started,omitzero"` // its last try
	Finished time.Time     `json:"finished,omitzero"`
	Coalesce []byte        `json:"coalesce,omitempty"`

	// UnknownFields names the fields for which an incompatible job waits. Waived says that an
	// operator has let the job run without them. See incompatible.go.
	UnknownFields string `json:"unknown_fields,omitempty"`
	Waived        bool   `json:"waived,omitempty"`

	// Errors is read through Setbacks. The text of the last is in Error alone.
	Errors []Setback `json:"errors,omitempty"`
	// These are set by Retry: the failed tries up to then, and how often and when it was called.
	FailedBefore int       `json:"failed_before,omitempty"`
	Retries      int       `json:"retries,omitempty"`
	Revived      time.Time `json:"revived,omitzero"`
}

const (
	entryFormat = "1 "
	noHistory   = "{} "
)

// keepFor notes what the record of a new job will need.
func (h *History) keepFor(keep time.Duration, now time.Time) {
	if keep > 0 {
		h.Keep, h.Created = keep, now.UTC()
	}
}

// encode returns text such as: 1 {"failed":1,"error":"timeout"} {"To":"ann@example.com"}
func (e Entry) encode() []byte {
	head, _ := json.Marshal(e.History) // fails only for years above 9999, which nothing here has
	return bytes.Join([][]byte{append([]byte(entryFormat), head...), e.Data}, []byte(" "))
}

// Decode keeps all of a text that it does not know as the data, so nothing of it is lost.
func Decode(b []byte) (e Entry, known bool) {
	rest, known := bytes.CutPrefix(b, []byte(entryFormat))
	if data, fresh := bytes.CutPrefix(rest, []byte(noHistory)); known && fresh {
		return Entry{Data: data}, true
	}
	d := json.NewDecoder(bytes.NewReader(rest))
	if known && d.Decode(&e.History) == nil {
		if e.Data, known = bytes.CutPrefix(rest[d.InputOffset():], []byte(" ")); known {
			return e, true
		}
	}
	return Entry{Data: b}, false
}

// Job is a job as it was read.
type Job struct {
	QueueKey string
	Entry
	Unknown bool // its format; Data then has all that is stored
	// Coverage is not stored. It is set for the runs of schedules that a claim returns.
	Coverage Coverage
}

// JobAt decodes the value at a queue key.
func JobAt(qkey string, value []byte) Job {
	e, known := Decode(value)
	return Job{QueueKey: qkey, Entry: e, Unknown: !known}
}

// ID returns the job's ID.
func (j Job) ID() string { return IDOf(j.QueueKey) }

// State returns the job's state. That of the zero Job is 0.
func (j Job) State() State { return StateOf(j.QueueKey) }

// Lane returns the job's lane, or "".
func (j Job) Lane() Lane { return laneOfID(j.ID()) }

// Due returns when a waiting job is due, and when a finished one was first due. It is zero for
// other jobs.
func (j Job) Due() (due time.Time) {
	if j.State() == IsWaiting {
		return DueOf(j.QueueKey)
	} else if j.State().IsFinished() {
		return firstDue(j.ID())
	}
	return due
}

// Time returns what tells most of a job: when it is due, has died or has finished. It is zero for
// a running job.
func (j Job) Time() time.Time {
	if j.State() == IsDead {
		return j.Died
	} else if j.State().IsFinished() {
		return j.Finished
	}
	return j.Due()
}

// UniqueKey returns the key that was given to Unique, or "".
func (j Job) UniqueKey() string { return strings.TrimPrefix(string(j.Unique), j.Lane().scope()) }

// CoalesceKey returns the key that was given to Coalesce, or "".
func (j Job) CoalesceKey() string {
	return strings.TrimPrefix(string(j.Coalesce), j.Lane().scope())
}

// isAlive reports whether the job waits or runs.
func (j Job) isAlive() bool { return j.State() == IsWaiting || j.State() == IsRunning }

// IsRoutine reports whether the job is a periodic run that has not failed. An operator who steers
// all jobs of a queue does not mean those.
func (j Job) IsRoutine() bool { return j.Schedule != "" && j.Failed == 0 && j.isAlive() }

// Contains reports whether a text is in the job's last error, or in its value, with or without the
// escapes of JSON.
func (j Job) Contains(text string) bool {
	if strings.Contains(j.Error, text) || bytes.Contains(j.Data, []byte(text)) {
		return true
	}
	quoted, _ := json.Marshal(text)
	return bytes.Contains(j.Data, quoted[1:len(quoted)-1])
}
