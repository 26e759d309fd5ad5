package rawqueue

import (
	"slices"
	"strings"
	"time"
)

// A job keeps its last few errors, so that an operator can tell what has happened to it. A job that
// has never failed stores none of this.

// Setback is an error that a job has had, in one try or in several in a row.
type Setback struct {
	// Try is the number of the last of those tries, as AllFailed counts them, and Times how many
	// they were. Times is 0 if the job has died of lost leases, which are no failed tries.
	Try   int       `json:"try,omitempty"`
	Times int       `json:"times,omitempty"`
	At    time.Time `json:"at,omitzero"` // zero if a consumer of v0.6 has written the job
	Error string    `json:"error,omitempty"`
	Died  bool      `json:"died,omitempty"`
}

const (
	maxSetbacks = 5
	// These limit the bytes of the last error, and of each earlier one.
	maxErrorSize, maxEarlierErrorSize = 2 << 10, 512
	cutMark                           = " […] "
)

// errorText returns what a job keeps of its last error.
func errorText(text string) string {
	text = strings.ReplaceAll(text, "\r\n", "\n")
	return shorten(strings.ToValidUTF8(text, "?"), maxErrorSize)
}

// shorten cuts out the middle of a long text. The end of an error often names the cause.
func shorten(text string, size int) string {
	if len(text) <= size {
		return text
	}
	half := (size - len(cutMark)) / 2
	return strings.ToValidUTF8(text[:half], "") + cutMark +
		strings.ToValidUTF8(text[len(text)-half:], "")
}

// Setbacks returns the last few errors of a job, the oldest first. The last is History.Error.
func (h History) Setbacks() []Setback {
	if h.Error == "" {
		return nil
	} else if len(h.Errors) == 0 { // a consumer of v0.6 has written the job
		return []Setback{{Try: h.AllFailed(), Times: min(h.Failed, 1), At: h.Died, Error: h.Error,
			Died: !h.Died.IsZero() || h.Failed == 0}}
	}
	all := slices.Clone(h.Errors)
	all[len(all)-1].Error = h.Error
	return all
}

// AllFailed counts the failed tries of a job, also those before it was dead and retried.
func (h History) AllFailed() int { return h.FailedBefore + h.Failed }

// Revivals counts how often a job was dead and retried.
func (h History) Revivals() int {
	if h.Retries == 0 && h.Error != "" && h.Failed == 0 && h.Died.IsZero() {
		return 1 // the Retry of v0.6 leaves only the error
	}
	return h.Retries
}

// noteError records why a try has failed, and counts it. If tries is 0, the job has lost its lease.
func (h *History) noteError(text string, tries int, dies bool, now time.Time) {
	all := h.Setbacks()
	h.Retries = h.Revivals()
	h.Failed += tries
	h.Error = errorText(text)
	next := Setback{Try: h.AllFailed(), Times: tries, At: now.UTC().Truncate(time.Second), Died: dies}
	if last := len(all) - 1; last >= 0 && all[last].Error == h.Error && !all[last].Died {
		next.Times += all[last].Times
		all = all[:last]
	} else if last >= 0 {
		all[last].Error = shorten(all[last].Error, maxEarlierErrorSize)
	}
	all = append(all, next)
	h.Errors = all[max(0, len(all)-maxSetbacks):]
}

// revive gives a dead job all its tries again.
func (h *History) revive(now time.Time) {
	h.FailedBefore = h.AllFailed()
	h.Retries++
	h.Revived = now.UTC().Truncate(time.Second)
	h.Failed, h.Lost = 0, 0
	h.Died = time.Time{}
}
