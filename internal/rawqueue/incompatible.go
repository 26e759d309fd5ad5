package rawqueue

import (
	"strings"
	"time"

	"github.com/hessonite/kv"
)

// A job is incompatible if it has data in a field that no running consumer knows, and that was not
// dropped on purpose. It waits for a deployment or for an operator. The job names the fields in
// History.UnknownFields, and has a mark, so that the status can name them without reading jobs.

const (
	// incompatibleFor is how long a mark outlasts the pause of its job. Consumers of v0.9 do not
	// delete the mark, so it has to expire.
	incompatibleFor = time.Hour
	// maxFieldsText limits the bytes of History.UnknownFields.
	maxFieldsText = 200
)

// markIncompatible records the fields for which a job waits.
func (q Queue) markIncompatible(tx *kv.Tx, j *Job, fields []string, pause time.Duration) {
	j.UnknownFields = shorten(strings.Join(fields, ", "), maxFieldsText)
	tx.Set(q.Key(markKey(incompatible, j.ID())), []byte(j.UnknownFields),
		kv.TTL(pause+incompatibleFor))
}

// unmarkIncompatible undoes markIncompatible. It writes nothing for any other job.
func (q Queue) unmarkIncompatible(tx *kv.Tx, j *Job) {
	if j.UnknownFields != "" {
		j.UnknownFields = ""
		tx.Delete(q.Key(markKey(incompatible, j.ID())))
	}
}

// waiveFields lets a waiting incompatible job run without its unknown fields, and makes it due.
func (q Queue) waiveFields(tx *kv.Tx, j Job) error {
	q.unmarkIncompatible(tx, &j)
	j.Waived = true
	if j.Due().After(tx.Now()) {
		return q.runNow(tx, j)
	}
	tx.Set(q.Key(j.QueueKey), j.encode(), reserve...)
	return nil
}

// unknownFields returns the fields for which one of the incompatible jobs waits.
func (f *figures) unknownFields() (fields string) {
	if f.Incompatible == 0 {
		return ""
	}
	f.each(incompatible, func(it kv.Item) bool {
		fields = string(it.Value)
		return false
	}, kv.Limit(1))
	return fields
}

// FirstDue returns the time for which the job was put.
func (j Job) FirstDue() time.Time { return firstDue(j.ID()) }
