package rawqueue

import (
	"errors"
	"slices"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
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
	hasOld, err := mayHaveOldKey(tx, q.Key(kind+key), l)
	if err != nil || !hasOld {
		return inLane, err
	}
	items, err := tx.GetMany(q.keys([]string{kind + inLane, kind + key}))
	if err != nil {
		return "", err
	}
	if !items[0].Exists() && namesJobOf(items[1].Value, l) {
		return key, nil
	}
	return inLane, nil
}

// mayHaveOldKey reports whether a key of the whole queue seems to be held by a job of a lane.
//
// That key may be in another group than the lane, so the transaction must not depend on it. It need
// not: no lane takes such a key any more, so even an outdated copy is right if it says no.
func mayHaveOldKey(tx *kv.Tx, key []byte, l Lane) (bool, error) {
	var holders []byte
	err := errors.ErrUnsupported // on a host without a copy
	hook.DoorOf[door](tx).Glance(func(r kv.Reader) { holders, err = r.Get(key) })
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		holders, err = tx.Peek().Get(key)
	}
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return false, err
	}
	return namesJobOf(holders, l), nil
}

// namesJobOf reports whether the value of a key has the ID of a job of a lane.
func namesJobOf(holders []byte, l Lane) bool {
	return slices.ContainsFunc(strings.Fields(string(holders)), func(id string) bool {
		return laneOfID(id) == l
	})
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
