package replog

import "github.com/hessonite/kv/cluster"

// IsPartOf reports whether a version is a point of a history. That is the version of a record, or
// of the data with which its oldest term began. Records from before that term, such as restored
// ones, have versions of epoch 0.
func IsPartOf(h cluster.History, v cluster.Version) bool {
	if h.Contains(v) {
		return true
	}
	if len(h.Reigns) == 0 {
		return false
	}
	first := h.Reigns[0]
	return v.LSN() <= first.Before() && v == h.VersionAt(v.LSN()) ||
		v == cluster.NewVersion(h.GroupOf(first), first.Epoch, first.Before())
}

// VersionAt returns the version by which a watch names the record at an LSN of a history.
func VersionAt(h cluster.History, lsn cluster.LSN) cluster.Version {
	if len(h.Reigns) > 0 && lsn == h.Reigns[0].Before() {
		// The data with which the history begins. Earlier releases accept only this name for it.
		return cluster.NewVersion(h.GroupOf(h.Reigns[0]), h.Reigns[0].Epoch, lsn)
	}
	return h.VersionAt(lsn)
}
