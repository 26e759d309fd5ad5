package groupid

import "github.com/hessonite/kv/cluster"

const (
	mark   = "\x5e\x57\x0f\xed"
	markAt = 6
	timeAt = markAt + len(mark)

	copyMark   = "\xc0\x91"
	copyMarkAt = markAt - len(copyMark)
)

// Restored returns a new ID for data that is restored at that time.
func Restored(unixMilli int64) cluster.GroupID {
	id := cluster.NewGroupID()
	copy(id[markAt:], mark)
	if IsCopied(id) {
		id[copyMarkAt]++
	}
	for i, ms := len(id)-1, max(unixMilli, 0); i >= timeAt; i, ms = i-1, ms>>8 {
		id[i] = byte(ms)
	}
	return id
}

// Copied is Restored for data that starts from a copy of its directory at that time.
func Copied(unixMilli int64) cluster.GroupID {
	id := Restored(unixMilli)
	copy(id[copyMarkAt:], copyMark)
	return id
}

// IsCopied reports whether the time in an ID is that of Copied, and not that of a restore.
func IsCopied(id cluster.GroupID) bool { return string(id[copyMarkAt:timeAt]) == copyMark+mark }

// After returns a new ID for a group that begins with the data of another one.
func After(parent cluster.GroupID) cluster.GroupID {
	if IsCopied(parent) {
		return Copied(RestoredAt(parent))
	}
	if at := RestoredAt(parent); at != 0 {
		return Restored(at)
	}
	return cluster.NewGroupID()
}

// RestoredAt returns when the data of a group was last restored, or 0 if it never was.
func RestoredAt(id cluster.GroupID) (unixMilli int64) {
	if string(id[markAt:timeAt]) != mark {
		return 0
	}
	for _, b := range id[timeAt:] {
		unixMilli = unixMilli<<8 | int64(b)
	}
	return unixMilli
}
