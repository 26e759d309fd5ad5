package rawqueue

import (
	"encoding/json"
	"time"

	"github.com/hessonite/kv"
)

const (
	// pauseNote is the queue key that holds the span of the last pause. It gives the periods that
	// schedules skip meanwhile their reason.
	pauseNote = "n/paused"
	// pauseNoteFor is how long that key stays after the pause. A schedule reads it when its overdue
	// run ends.
	pauseNoteFor = 7 * 24 * time.Hour
)

// Pause makes consumers take no more jobs, or go on.
func (q Queue) Pause(tx *kv.Tx, paused bool) {
	// If a read fails, then either the transaction does, or only the note is wrong.
	last, wasPaused, _ := q.readPause(tx)
	now := tx.Now().UTC()
	switch {
	case paused && !wasPaused:
		q.notePause(tx, span{First: now})
	case !paused && wasPaused:
		q.notePause(tx, span{last.First, now}, kv.TTL(pauseNoteFor))
	}
	if paused {
		tx.Set(q.Key(Paused), nil, reserve...)
	} else {
		tx.Delete(q.Key(Paused))
	}
}

func (q Queue) notePause(tx *kv.Tx, pause span, opts ...kv.WriteOption) {
	note, _ := json.Marshal(pause) // fails only for years above 9999
	tx.Set(q.Key(pauseNote), note, append(opts, reserve...)...)
}

// readPause returns the note of the last pause, and whether the queue is paused. A pause of v0.9
// has no note, so its span is zero.
func (q Queue) readPause(r kv.Reader) (last span, paused bool, _ error) {
	items, err := r.GetMany(q.keys([]string{pauseNote, Paused}))
	if err != nil {
		return span{}, false, err
	}
	paused = items[1].Exists()
	if json.Unmarshal(items[0].Value, &last) != nil || paused != last.Last.IsZero() {
		last = span{}
	}
	return last, paused, nil
}

// lastPause returns the span of the last pause, which ends now if the queue is still paused.
func (q Queue) lastPause(tx *kv.Tx) (span, error) {
	last, paused, err := q.readPause(tx.Peek())
	if paused {
		last.Last = tx.Now()
	}
	return last, err
}
