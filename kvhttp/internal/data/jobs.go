package data

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
)

var deadJob = regexp.MustCompile(`^(` + admin.QueueRoot + `[^/]+/)d/\{(.+)\}$`)

// retry does what kvqueue.Queue.Retry does, by docs/reference/formats.md. It cannot call that: the
// tests inside package kvqueue import this package, by way of kvtest.
func retry(tx *kv.Tx, e admin.Entry, s *step) error {
	parts := deadJob.FindSubmatch(e.Key)
	if parts == nil {
		return fmt.Errorf("%w: %.200q is not the key of a dead job", kv.ErrInvalid, e.Key)
	}
	queue, id := string(parts[1]), parts[2]
	value, err := tx.Get(e.Key)
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	var history map[string]json.RawMessage
	var unique []byte
	rest, known := bytes.CutPrefix(value, []byte("1 "))
	d := json.NewDecoder(bytes.NewReader(rest))
	if !known || d.Decode(&history) != nil ||
		history["unique"] != nil && json.Unmarshal(history["unique"], &unique) != nil {
		return fmt.Errorf("job %.100q is in no format that this release knows", id)
	}
	if len(unique) > 0 {
		key := append([]byte(queue+"u/"), unique...)
		if holder, err := tx.Get(key); errors.Is(err, kv.ErrNotFound) || bytes.Equal(holder, id) {
			tx.Set(key, id)
		} else if err != nil {
			return err
		}
	}
	for _, field := range []string{"failed", "lost", "died"} {
		delete(history, field)
	}
	head, err := json.Marshal(history)
	tx.Delete(e.Key)
	tx.Set(fmt.Appendf(nil, "%sj/w/%017d/{%s}", queue, time.Now().UnixMicro(), id),
		fmt.Appendf(nil, "1 %s%s", head, rest[d.InputOffset():]))
	s.Done++
	return err
}
