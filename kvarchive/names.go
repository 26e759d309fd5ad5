package kvarchive

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv/cluster"
)

const (
	cutsFolder = "cuts/"
	dataFolder = "data/"
	timeLayout = "20060102-150405.000"
	noAttempt  = "full"

	timelineLayout = "20060102-150405-"
)

func randomWord() string { return strings.ToLower(rand.Text()[:8]) }

func newTimeline(now time.Time) string { return now.UTC().Format(timelineLayout) + randomWord() }

// begunBy returns a time by which a timeline had begun, according to its name.
func begunBy(timeline string) (time.Time, bool) {
	t, err := time.Parse(timelineLayout, timeline[:min(len(timeline), len(timelineLayout))])
	return t.Add(time.Second), err == nil
}

func validPart(s string) bool { return validName(s) && !strings.Contains(s, "/") }

// attempt names one try to make a cut. The zero value is none.
type attempt struct {
	token  uint64 // of the lock
	writer string // random, because a copy of the cluster draws the same tokens
	count  uint64
}

func (a attempt) String() string {
	if a == (attempt{}) {
		return noAttempt
	}
	return fmt.Sprintf("%d-%s-%d", a.token, a.writer, a.count)
}

func parseAttempt(s string) (a attempt, ok bool) {
	if parts := strings.SplitN(s, "-", 3); len(parts) == 3 {
		a.token, _ = strconv.ParseUint(parts[0], 10, 64)
		a.count, _ = strconv.ParseUint(parts[2], 10, 64)
		a.writer = parts[1]
	}
	return a, a.String() == s && validPart(s) && !strings.Contains(s, "_")
}

func (a attempt) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

func (a *attempt) UnmarshalText(b []byte) error {
	var ok bool
	if *a, ok = parseAttempt(string(b)); !ok {
		return fmt.Errorf("%.40q is no attempt", b)
	}
	return nil
}

func (a attempt) compare(b attempt) int {
	return cmp.Or(cmp.Compare(a.token, b.token), cmp.Compare(a.count, b.count))
}

func (a attempt) sameHolder(b attempt) bool { return a.token == b.token && a.writer == b.writer }

// cutName is what the name of a manifest says.
type cutName struct {
	Timeline string    `json:"timeline"`
	Time     time.Time `json:"time"`   // in whole milliseconds; the cut holds no later write
	Number   uint64    `json:"number"` // from 1 in each timeline
	Attempt  attempt   `json:"attempt"`
}

func (c cutName) object() string {
	return fmt.Sprintf("%s%s/%s_%d_%s.json", cutsFolder, c.Timeline,
		c.Time.UTC().Format(timeLayout), c.Number, c.Attempt)
}

// splitName returns the timeline in a name, and the three fields after it.
func splitName(name string) (timeline string, fields []string, ok bool) {
	parts := strings.SplitN(name, "/", 3)
	if len(parts) < 3 || !validName(name) {
		return "", nil, false
	}
	fields = strings.Split(parts[2], "_")
	return parts[1], fields, len(fields) == 3
}

// parseCutName accepts only what cutName.object returns. All else belongs to somebody else.
func parseCutName(name string) (c cutName, ok bool) {
	timeline, fields, ok := splitName(name)
	if !ok {
		return c, false
	}
	c.Timeline = timeline
	c.Time, _ = time.Parse(timeLayout, fields[0])
	c.Number, _ = strconv.ParseUint(fields[1], 10, 64)
	c.Attempt, ok = parseAttempt(strings.TrimSuffix(fields[2], ".json"))
	return c, ok && c.object() == name
}

// kind says what a file of a group holds.
type kind string

const (
	full   kind = "full"   // all entries
	merged kind = "merged" // what has changed since a full or merged file
	step   kind = "step"   // what has changed since the cut before
)

// file names a checkpoint file. The count of its attempt numbers the files of a holder: the steps
// of each group by themselves, and all other files together.
type file struct {
	Group   cluster.GroupID `json:"group"`
	Attempt attempt         `json:"from"`
	Kind    kind            `json:"kind"`
}

func filePrefix(timeline string) string { return dataFolder + timeline + "/" }

// object pads the count, so that files with consecutive numbers share a prefix.
func (f file) object(timeline string) string {
	a := f.Attempt
	return fmt.Sprintf("%s%s_%d-%s-%09d_%s", filePrefix(timeline), f.Group, a.token, a.writer,
		a.count, f.Kind)
}

func (k kind) valid() bool { return k == full || k == merged || k == step }

// parseFile accepts only what file.object returns for that timeline.
func parseFile(timeline, name string) (f file, ok bool) {
	_, fields, ok := splitName(name)
	if !ok || f.Group.UnmarshalText([]byte(fields[0])) != nil {
		return f, false
	}
	f.Attempt, _ = parseAttempt(fields[1])
	f.Kind = kind(fields[2])
	return f, f.Kind.valid() && f.Attempt.writer != "" && f.object(timeline) == name
}

// series returns what a file has in common with those before and after it.
func (f file) series() file {
	f.Attempt.count = 0
	return f
}
