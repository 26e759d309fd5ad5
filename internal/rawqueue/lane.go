package rawqueue

import (
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/table/keypart"
)

// Lane is the hash tag of a partition, such as "{acme#}". The zero Lane is that of the jobs that
// have none. All queue keys of a lane have its tag, so a claim in it commits in one group.
type Lane string

// MaxLaneSize limits the bytes of a Lane, which each ID of its jobs contains.
const MaxLaneSize = 128

// IsLane reports whether a text from outside may go into a key as a Lane.
func IsLane(text string) bool {
	return len(text) > len("{}") && len(text) <= MaxLaneSize && text[0] == '{' &&
		strings.IndexByte(text, '}') == len(text)-1
}

// laneMark stands between the marks of an ID and its lane.
const laneMark = "-"

// inID returns the lane as it stands at the end of an ID.
func (l Lane) inID() string {
	if l == "" {
		return ""
	}
	return laneMark + base64.RawURLEncoding.EncodeToString([]byte(l[1:len(l)-1]))
}

// laneOfID returns "" for an ID that names no lane.
func laneOfID(id string) Lane {
	_, text, _ := strings.Cut(id[min(len(id), bareID):], laneMark)
	tag, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(tag) == 0 || strings.ContainsAny(string(tag), "{}") {
		return ""
	}
	return Lane("{" + string(tag) + "}")
}

// LaneAt returns the lane of the job, the run-queue entry or the ready flag at a queue key.
func LaneAt(qkey string) Lane {
	if StateOf(qkey) != 0 {
		return laneOfID(IDOf(qkey))
	} else if i := strings.IndexByte(qkey, '{'); i >= 0 {
		return Lane(qkey[i:])
	}
	return ""
}

// Part returns the part of a key that the lane was made of, or nil.
func (l Lane) Part() any {
	if l == "" {
		return nil
	}
	return keypart.Parse(keypart.Untagged(string(l)))
}

// Text returns the part for people.
func (l Lane) Text() string { return partText(l.Part()) }

func partText(part any) string {
	switch part := part.(type) {
	case nil:
		return ""
	case [16]byte:
		return fmt.Sprintf("%x-%x-%x-%x-%x", part[:4], part[4:6], part[6:8], part[8:10], part[10:])
	default:
		return fmt.Sprint(part)
	}
}

// in returns what the lane's queue keys of a kind begin with.
func (l Lane) in(kind string) string { return kind + string(l) + "/" }

// scope returns what the keys of Unique and Coalesce begin with that belong to the lane. It has the
// lane's hash tag.
func (l Lane) scope() string { return string(l) + "\x00" }

// entry returns the queue key of the lane's run-queue entry. A prompt one is due whatever its time,
// which only says where the lane stands among the others.
func (l Lane) entry(at time.Time, prompt bool) string {
	if prompt {
		return RunQueue + dueText(at) + markPrompt + string(l)
	}
	return RunQueue + dueText(at) + "/" + string(l)
}

// Timing returns when the job or the run-queue entry at a queue key is due, and whether it is due
// in any case.
func Timing(qkey string) (due time.Time, prompt bool) {
	rest, isEntry := strings.CutPrefix(qkey, RunQueue)
	if !isEntry {
		return DueOf(qkey), IsPrompt(qkey)
	}
	digits := min(len(rest), dueDigits)
	return DueOf(rest[:digits] + "/"), strings.HasPrefix(rest[digits:], markPrompt)
}

func isDue(qkey string, now time.Time) bool {
	due, prompt := Timing(qkey)
	return prompt || !due.After(now)
}
