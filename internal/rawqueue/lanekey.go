package rawqueue

import (
	"slices"
	"strings"

	"github.com/hessonite/kv"
)

// In a lane, the key of Unique or Coalesce belongs to that lane, and is stored with Lane.scope.
// Below feature level 9 it was stored for the whole queue. Such a key holds for the lane of its job
// for as long as it exists.

// keyInLane returns the form of a key that a job of a lane goes by. kind is uniques or coalescing.
func (q Queue) keyInLane(tx *kv.Tx, kind string, l Lane, key string) (string, error) {
	if l == "" || key == "" {
		return key, nil
	}
	inLane := l.scope() + key
	items, err := tx.GetMany(q.keys([]string{kind + inLane, kind + key}))
	if err != nil {
		return "", err
	}
	isOurs := func(id string) bool { return laneOfID(id) == l }
	if !items[0].Exists() && slices.ContainsFunc(strings.Fields(string(items[1].Value)), isOurs) {
		return key, nil
	}
	return inLane, nil
}

// rekey gives a dead job that has a key of the whole queue the one that Put would give it now.
func (q Queue) rekey(tx *kv.Tx, j *Job) error {
	kind, key := uniques, &j.Unique
	if len(j.Coalesce) > 0 {
		kind, key = coalescing, &j.Coalesce
	}
	if strings.HasPrefix(string(*key), j.Lane().scope()) {
		return nil
	}
	form, err := q.keyInLane(tx, kind, j.Lane(), string(*key))
	*key = []byte(form)
	return err
}

// standingFor returns those of the jobs with one key of Coalesce that may stand for a job of a lane.
func standingFor(l Lane, jobs []Job) []Job {
	return slices.DeleteFunc(slices.Clone(jobs), func(j Job) bool { return j.Lane() != l })
}
