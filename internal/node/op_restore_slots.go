package node

import (
	"math"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/storage"
)

// A backup may hold data of slots that its group had released. That data is outdated if anybody has
// owned the slots since, so the last step of a restore drops it. A record on the disk names the
// slots that stay. If the process ends before that step, Open carries it out.

// restoreView is the View of an opening that holds such a record: no real view has that version.
const restoreView = math.MaxUint64

// recordRestore records which slots stay when the data of a group has been installed.
func (op *operator) recordRestore(group cluster.GroupID, kept cluster.SlotSet) error {
	return op.setRestores(storage.Opening{Group: group, Kept: kept, View: restoreView})
}

// setRestores replaces the records of restores.
func (op *operator) setRestores(restores ...storage.Opening) error {
	list := slices.DeleteFunc(slices.Clone(*op.openings.Load()),
		func(o storage.Opening) bool { return o.View == restoreView })
	list = append(list, restores...)
	if op.disk != nil {
		if err := op.disk.SetOpenings(list); err != nil {
			return kverr.Both(kverr.ErrStorage, err)
		}
	}
	op.openings.Store(&list)
	return nil
}

// finishRestore drops what is not to stay, if the store holds the data of a recorded restore.
func (op *operator) finishRestore() error {
	found := false
	for _, o := range *op.openings.Load() {
		if o.View != restoreView {
			continue
		}
		found = true
		outside := cluster.AllSlots().Minus(o.Kept)
		if o.Group != op.engine.Base().History.Group || outside.IsEmpty() {
			continue
		}
		if err := op.engine.DropSlots(outside); err != nil {
			return kverr.Both(kverr.ErrStorage, err)
		}
	}
	if !found {
		return nil
	}
	return op.setRestores()
}
