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
)

func randomWord() string { return strings.ToLower(rand.Text()[:8]) }

func newTimeline() string { return time.Now().UTC().Format("20060102-150405-") + randomWord() }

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

// fileID tells a file from the others of its timeline.
type fileID struct {
	group   cluster.GroupID
	attempt attempt
}

// file is a checkpoint file in the store.
type file struct {
	fileID
	previous attempt // zero: the file is full
	size     int64
}

func filePrefix(timeline string) string { return dataFolder + timeline + "/" }

func (f file) object(timeline string) string {
	return fmt.Sprintf("%s%s_%s_%s", filePrefix(timeline), f.group, f.attempt, f.previous)
}

// parseFile accepts only what file.object returns for that timeline.
func parseFile(timeline string, o Object) (f file, ok bool) {
	_, fields, ok := splitName(o.Name)
	if !ok || f.group.UnmarshalText([]byte(fields[0])) != nil {
		return f, false
	}
	f.attempt, ok = parseAttempt(fields[1])
	f.previous, _ = parseAttempt(fields[2])
	f.size = o.Size
	return f, ok && f.previous.compare(f.attempt) < 0 && f.object(timeline) == o.Name
}
