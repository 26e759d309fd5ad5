package rawqueue

import (
	"slices"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/hook"
)

// In a lane, the key of Unique or Coalesce belongs to that lane, and is stored with Lane.scope. v0.6
// stores it for the whole queue, and looks nowhere else. So that form is written until
// feature.LaneKeys, and it holds for the lane of its job for as long as it exists.

// keyInLane returns the form of a key that a job of a lane goes by. kind is uniques or coalescing.
// It reads both forms, so two hosts that know of different levels still see each other's jobs.
func (q Queue) keyInLane(tx *kv.Tx, kind string, l Lane, key string) (string, error) {
	if l == "" || key == "" {
		return key, nil
	}
	usual, other := l.scope()+key, key
	if !hook.Has(tx, feature.LaneKeys) {
		usual, other = other, usual
	}
	items, err := tx.GetMany(q.keys([]string{kind + usual, kind + other}))
	if err != nil {
		return "", err
	}
	isOurs := func(id string) bool { return laneOfID(id) == l }
	if !items[0].Exists() && slices.ContainsFunc(strings.Fields(string(items[1].Value)), isOurs) {
		return other, nil
	}
	return usual, nil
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
func standingFor(tx *kv.Tx, l Lane, jobs []Job) []Job {
	if !hook.Has(tx, feature.LaneKeys) {
		return jobs
	}
	return slices.DeleteFunc(slices.Clone(jobs), func(j Job) bool { return j.Lane() != l })
}
