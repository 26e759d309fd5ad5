package rawqueue

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/table/keypart"
)

// Filter says which jobs of a queue are meant. Queue.Select applies it. The zero Filter means all
// that have not finished.
type Filter struct {
	State State // 0 means any, as far as the next two fields allow
	// Finished adds the done and the cancelled jobs, and Alive leaves out the dead ones.
	Finished, Alive bool
	Failing         bool // only jobs with a failed try since their last Retry

	// At most one of these is set. Lanes of different types, such as 7 and "7", share a name.
	Lane     Lane
	LaneName string

	ErrorGroup string // see ErrorGroup
	Text       string
	TextMode   TextMode
}

// TextMode says how a job must have the text of a Filter.
type TextMode string

// The modes. The first two compare as search.go says.
const (
	Anywhere TextMode = ""
	Exactly  TextMode = "exact"
	// Literally means byte for byte, and only in the value or the last error.
	Literally TextMode = "literal"
)

// The names that stand for several states. The name of a State stands for that one.
const (
	TabAll        = "all"
	TabUnfinished = "unfinished"
	TabAlive      = "alive"
	TabFailing    = "failing"
)

// Tab names the states of the filter.
func (f Filter) Tab() string {
	switch {
	case f.State != 0:
		return f.State.String()
	case f.Alive && f.Failing:
		return TabFailing
	case f.Alive:
		return TabAlive
	case f.Finished:
		return TabAll
	}
	return TabUnfinished
}

// InTab returns the filter with other states. It reports whether the name is one that Tab returns.
func (f Filter) InTab(name string) (_ Filter, known bool) {
	f.State = StateNamed(name)
	f.Finished = name == TabAll
	f.Failing = name == TabFailing
	f.Alive = f.Failing || name == TabAlive
	return f, f.Tab() == name
}

// StateNamed undoes State.String. It returns 0 for any other text.
func StateNamed(name string) State {
	for s := IsWaiting; s <= IsCancelled; s++ {
		if s.String() == name {
			return s
		}
	}
	return 0
}

// Query returns the filter as it stands in the address of a page, and in an order of kvctl. It
// takes a lane only by its LaneName.
func (f Filter) Query() url.Values {
	query := url.Values{"tab": {f.Tab()}}
	if f.Failing && f.Tab() != TabFailing {
		query.Set("failing", "1")
	}
	for name, value := range map[string]string{"lane": f.LaneName, "error": f.ErrorGroup,
		"find": f.Text, "match": string(f.TextMode)} {
		if value != "" {
			query.Set(name, value)
		}
	}
	return query
}

// MaxText limits the bytes of the texts in a Query. A job's whole error fits.
const MaxText = 4 << 10

// ParseFilter undoes Query. Without a tab, it means all jobs.
func ParseFilter(query url.Values) (Filter, error) {
	f := Filter{LaneName: query.Get("lane"), ErrorGroup: query.Get("error"),
		Text: query.Get("find"), TextMode: TextMode(query.Get("match"))}
	f, known := f.InTab(cmp.Or(query.Get("tab"), TabAll))
	f.Failing = f.Failing || query.Has("failing")
	switch {
	case !known:
		return f, fmt.Errorf("%.40q is no state of a job", query.Get("tab"))
	case f.TextMode != Anywhere && f.TextMode != Exactly && f.TextMode != Literally:
		return f, fmt.Errorf("%.40q is no way to match a text", f.TextMode)
	case len(f.Text) > MaxText:
		return f, fmt.Errorf("the text to search for is too long: it may have %d bytes", MaxText)
	case len(f.LaneName) > MaxLaneSize:
		return f, fmt.Errorf("no lane has a name of more than %d bytes", MaxLaneSize)
	case f.ErrorGroup != "" && !IsErrorGroup(f.ErrorGroup):
		return f, fmt.Errorf("%.40q is no error group", f.ErrorGroup)
	}
	return f, nil
}

// HasState reports whether the filter means jobs in a state.
func (f Filter) HasState(s State) bool {
	switch {
	case f.State != 0:
		return s == f.State
	case s.IsFinished():
		return f.Finished && !f.Alive
	case s == IsDead:
		return !f.Alive
	}
	return s != 0
}

// Kinds returns what the queue keys of the jobs begin with, in order.
func (f Filter) Kinds() (found []string) {
	lanes := f.lanes()
	for _, k := range kinds {
		switch {
		case !f.HasState(k.state):
		case lanes == nil || k.prefix == newDead || k.state.IsFinished():
			found = append(found, k.prefix)
		case k.prefix == laneWaiting || k.prefix == laneRunning:
			found = append(found, inLanes(k.prefix, lanes)...)
		}
	}
	return found
}

// inLanes returns what the queue keys of a kind begin with in some lanes, in order. nil means all.
func inLanes(kind string, lanes []Lane) (prefixes []string) {
	if lanes == nil {
		return []string{kind}
	}
	for _, l := range lanes {
		prefixes = append(prefixes, l.in(kind))
	}
	slices.Sort(prefixes)
	return prefixes
}

// Name returns what people call a lane. It is empty only for the zero Lane.
func (l Lane) Name() string {
	if l == "" {
		return ""
	}
	return cmp.Or(l.Text(), `""`)
}

// lanes returns the lanes of the filter, or nil for all.
func (f Filter) lanes() (found []Lane) {
	if f.Lane != "" {
		return []Lane{f.Lane}
	} else if f.LaneName == "" {
		return nil
	}
	// A text that is none of these gives a zero value, whose name differs.
	name := f.LaneName
	signed, _ := strconv.ParseInt(name, 10, 64)
	unsigned, _ := strconv.ParseUint(name, 10, 64)
	float, _ := strconv.ParseFloat(name, 64)
	moment, _ := time.Parse("2006-01-02 15:04:05.999999999 -0700 MST", name)
	digits, _ := hex.DecodeString(strings.ReplaceAll(name, "-", ""))
	var uuid [16]byte
	copy(uuid[:], digits)
	for i, part := range []any{name, "", name == "true", signed, unsigned, float, moment, uuid} {
		l := Lane(keypart.Tag(string(keypart.Append(nil, part))))
		if i == 0 || l.Name() == name && !slices.Contains(found, l) {
			found = append(found, l)
		}
	}
	return found
}

// Cause returns an error in one line, and without the stack of a panic, which differs from job to
// job. Jobs with the same cause form an error group.
func Cause(err string) string {
	if strings.HasPrefix(err, "panic: ") {
		err, _, _ = strings.Cut(err, "\ngoroutine ")
	}
	return strings.Join(strings.Fields(err), " ")
}

const errorGroupSize = 8 // bytes of a hash

// ErrorGroup returns the ID of an error's group.
func ErrorGroup(err string) string {
	sum := sha256.Sum256([]byte(Cause(err)))
	return hex.EncodeToString(sum[:errorGroupSize])
}

// IsErrorGroup reports whether a text has the form of such an ID.
func IsErrorGroup(text string) bool {
	return len(text) == 2*errorGroupSize && strings.Trim(text, "0123456789abcdef") == ""
}
