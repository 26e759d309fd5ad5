package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
)

// MaxReigns is the number of terms that a History keeps. Append drops the oldest ones beyond it.
// Two histories that no longer share a term count as having nothing in common. So a replica that
// was away for that many failovers is sent all data.
const MaxReigns = 1024

// Reign is a leader term, one entry of a History: the time during which one incarnation of a node
// led the group.
type Reign struct {
	Epoch Epoch
	ID    ReignID
	// First is the first LSN that the term may assign. It is above every LSN in the store of its
	// primary.
	First LSN
	// Gap is the number of LSNs directly below First that no record of this history has. When the
	// term began, the store of its primary ended at First-1-Gap. There is a gap if that store once
	// held records that were dropped, because LSNs are never reused. Another store may still hold
	// records of the previous term in the gap. They are not part of this history.
	Gap LSN
	// Group is the group of the term, if the history has gone on in another one since: see
	// Fork. Otherwise it is zero.
	Group GroupID
}

// Before returns the LSN of the last record that the term took over.
func (r Reign) Before() LSN {
	if r.First == 0 || r.Gap > r.First-1 {
		return 0
	}
	return r.First - 1 - r.Gap
}

// History is the list of a group's leader terms, oldest first. Epochs and first LSNs
// strictly increase. Two entries are the same only if their ReignIDs are equal. A History is a
// value: its methods return new histories and never change the receiver's list.
type History struct {
	Group  GroupID
	Reigns []Reign
}

// Last returns the current term, or false if there is none yet.
func (h History) Last() (Reign, bool) {
	if len(h.Reigns) == 0 {
		return Reign{}, false
	}
	return h.Reigns[len(h.Reigns)-1], true
}

// Fork returns the history under the name of a group that came out of this one by a split. The
// terms keep their group, so their records keep their versions.
func (h History) Fork(group GroupID) History {
	reigns := slices.Clone(h.Reigns)
	for i, r := range reigns {
		if reigns[i].Group = h.GroupOf(r); reigns[i].Group == group {
			reigns[i].Group = GroupID{}
		}
	}
	return History{Group: group, Reigns: reigns}
}

func (h History) forked() bool {
	return slices.ContainsFunc(h.Reigns, func(r Reign) bool { return !r.Group.IsZero() })
}

// GroupOf returns the group of a term of this history.
func (h History) GroupOf(r Reign) GroupID { return cmp.Or(r.Group, h.Group) }

// VersionAt returns the version of the record with that LSN. A record from before the oldest term
// has epoch 0.
func (h History) VersionAt(lsn LSN) Version {
	r, ok := h.At(lsn)
	if !ok && len(h.Reigns) > 0 {
		r.Group = h.Reigns[0].Group
	}
	return NewVersion(h.GroupOf(r), r.Epoch, lsn)
}

// At returns the term in which the log of the group reached the LSN. It returns false for
// LSNs before the oldest term in the history. The LSNs of a gap belong to the term before it.
func (h History) At(lsn LSN) (Reign, bool) {
	i := h.at(lsn)
	if i < 0 {
		return Reign{}, false
	}
	return h.Reigns[i], true
}

// at returns the index of the last term that begins at or before the LSN, or -1.
func (h History) at(lsn LSN) int {
	return sort.Search(len(h.Reigns), func(i int) bool { return h.Reigns[i].First > lsn }) - 1
}

// end returns the last LSN up to which a store of this history holds records of the term i, if the
// store ends at last. It can be lower than last, because a later term may not have taken over all
// of them.
func (h History) end(i int, last LSN) LSN {
	for _, r := range h.Reigns[i+1:] {
		last = min(last, r.Before())
	}
	return last
}

// Append returns the history with r added. The epoch and the first LSN of r must be above those of
// the last term. Only the newest MaxReigns are kept. Errors match ErrInvalid.
func (h History) Append(r Reign) (History, error) {
	if err := r.check(); err != nil {
		return h, err
	}
	if last, ok := h.Last(); ok {
		if err := r.checkAfter(last); err != nil {
			return h, err
		}
	}
	keep := h.Reigns[max(0, len(h.Reigns)+1-MaxReigns):]
	h.Reigns = append(append(make([]Reign, 0, len(keep)+1), keep...), r)
	return h, nil
}

// Common returns the last LSN up to which two stores hold the same records. One store has this
// history and ends at ownEnd, the other has the other history and ends at otherEnd. Common returns
// zero for histories without a common term. Different groups have one only after a split.
func (h History) Common(other History, ownEnd, otherEnd LSN) LSN {
	// Epochs increase in both lists: search from the newest to the oldest. Everything before a
	// common term is common too, because a term takes over the whole history of one store.
	for i, j := len(h.Reigns)-1, len(other.Reigns)-1; i >= 0 && j >= 0; {
		a, b := h.Reigns[i], other.Reigns[j]
		switch {
		case a.Epoch > b.Epoch:
			i--
		case a.Epoch < b.Epoch:
			j--
		case a.ID != b.ID || h.GroupOf(a) != other.GroupOf(b):
			i, j = i-1, j-1
		default:
			return min(h.end(i, ownEnd), other.end(j, otherEnd))
		}
	}
	return 0
}

// Contains reports whether the record with that version is part of this history. For the current
// term it also returns true for records that can still become part of it: compare the LSN with the
// end of the store. It returns false for a version of a term that the history no longer includes.
func (h History) Contains(v Version) bool {
	// The epoch alone will not do: after a split, both groups go on to the same numbers.
	i := h.at(v.lsn)
	return i >= 0 && h.GroupOf(h.Reigns[i]) == v.group && h.Reigns[i].Epoch == v.epoch &&
		v.lsn <= h.end(i, v.lsn)
}

// Equal reports whether both histories are the same.
func (h History) Equal(other History) bool {
	return h.Group == other.Group && slices.Equal(h.Reigns, other.Reigns)
}

// Validate checks the properties that Append guarantees. The empty history is valid. Errors match
// ErrInvalid.
func (h History) Validate() error {
	if len(h.Reigns) > MaxReigns {
		return fmt.Errorf("%w: history of %d reigns, %d are the most", ErrInvalid, len(h.Reigns), MaxReigns)
	}
	if len(h.Reigns) > 0 && h.Group.IsZero() {
		return fmt.Errorf("%w: history without a group", ErrInvalid)
	}
	for i, r := range h.Reigns {
		if err := r.check(); err != nil {
			return err
		}
		if i > 0 {
			if err := r.checkAfter(h.Reigns[i-1]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r Reign) check() error {
	if r.Epoch == 0 || r.ID.IsZero() || r.First == 0 || r.Gap > r.First-1 {
		return fmt.Errorf("%w: reign with epoch %d, ID %s, first LSN %d, gap %d", ErrInvalid, r.Epoch, r.ID, r.First, r.Gap)
	}
	return nil
}

func (r Reign) checkAfter(last Reign) error {
	if r.Epoch <= last.Epoch || r.First <= last.First {
		return fmt.Errorf("%w: a reign of epoch %d from LSN %d cannot follow one of epoch %d from LSN %d",
			ErrInvalid, r.Epoch, r.First, last.Epoch, last.First)
	}
	return nil
}
