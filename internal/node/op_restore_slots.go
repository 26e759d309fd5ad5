package node

import (
	"math"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/storage"
)

// A backup may hold data of slots that its group had released. If anybody owned them since, it was
// the owner's data that counted, not this. So the last step of a restore drops it. A note on the disk
// names the slots that stay. If the process ends before that step, Open carries it out.

// restoreNote marks such a note among the openings of groups: no view has that version.
const restoreNote = math.MaxUint64

// noteRestore notes which slots stay when the data of a group has been installed.
func (op *operator) noteRestore(group cluster.GroupID, kept cluster.SlotSet) error {
	return op.setRestoreNotes(storage.Opening{Group: group, Kept: kept, View: restoreNote})
}

// setRestoreNotes replaces the notes of restores.
func (op *operator) setRestoreNotes(notes ...storage.Opening) error {
	list := slices.DeleteFunc(slices.Clone(*op.openings.Load()),
		func(o storage.Opening) bool { return o.View == restoreNote })
	list = append(list, notes...)
	if op.disk != nil {
		if err := op.disk.SetOpenings(list); err != nil {
			return kverr.Both(kverr.ErrStorage, err)
		}
	}
	op.openings.Store(&list)
	return nil
}

// finishRestore drops what is not to stay, if the store holds the data that a note names.
func (op *operator) finishRestore() error {
	noted := false
	for _, o := range *op.openings.Load() {
		if o.View != restoreNote {
			continue
		}
		noted = true
		outside := cluster.AllSlots().Minus(o.Kept)
		if o.Group != op.engine.Base().History.Group || outside.IsEmpty() {
			continue
		}
		if err := op.engine.DropSlots(outside); err != nil {
			return kverr.Both(kverr.ErrStorage, err)
		}
	}
	if !noted {
		return nil
	}
	return op.setRestoreNotes()
}
