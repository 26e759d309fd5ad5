package replog

import "github.com/hessonite/kv/cluster"

// IsPartOf reports whether a version is a point of a history. That is the version of a record, or
// of the data with which its oldest reign began. Records from before that reign, such as restored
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
