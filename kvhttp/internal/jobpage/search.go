package jobpage

import (
	"bytes"
	"errors"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
)

const (
	maxSearchText = 1 << 10
	// maxSearched is how many jobs one request looks at. Jobs have no index of their values.
	maxSearched = 50_000
)

// search is what the search box has asked for, and how far one request has come.
type search struct {
	Text      string
	Read      int  // jobs
	Continued bool // an earlier request has searched the jobs before these
}

// search fills the rows with the jobs in any state that match a text, from behind after on.
func (v *queueView) search(q rawqueue.Queue, r kv.Reader, text, after string) error {
	v.Tab, v.Search = "found", search{Text: text, Continued: after != ""}
	if j, err := q.Get(r, text); err == nil {
		v.Rows = []job{rowOf(j)}
		return nil
	} else if !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	size, last := 0, ""
	for j, err := range q.List(r, rawqueue.Filter{Finished: true}, after) {
		if err != nil {
			return err
		} else if len(v.Rows) == maxRows || v.Search.Read == maxSearched || size > maxBytes {
			v.Next = last
			break
		} else if matches(j, text) {
			v.Rows = append(v.Rows, rowOf(j))
		}
		v.Search.Read, size, last = v.Search.Read+1, size+len(j.Data)+len(j.Error), j.QueueKey
	}
	return nil
}

// matches reports whether a text is a job's short ID or its lane, or is in its value or its last
// error. Upper and lower case are the same.
func matches(j rawqueue.Job, text string) bool {
	if strings.EqualFold(text, rawqueue.ShortID(j.ID())) ||
		strings.EqualFold(text, j.Lane().Text()) {
		return true
	}
	j.Data, j.Error = bytes.ToLower(j.Data), strings.ToLower(j.Error)
	return j.Contains(strings.ToLower(text))
}
