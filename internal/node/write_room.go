package node

import (
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// appendOps calls appendOnce. If the store is full, it drops old tombstones and tries once more.
func (n *Node) appendOps(r *reign, ops []Op, sc *scratch) (lsn, seen cluster.LSN, err error) {
	lsn, seen, err = n.appendOnce(r, ops, sc)
	if errors.Is(err, ErrFull) && n.makeRoom(r, sc.need) {
		return n.appendOnce(r, ops, sc)
	}
	return lsn, seen, err
}

// makeRoom frees what deletions have left, and then drops tombstones before their time, the oldest
// first. It reports whether there is then room for a write of size bytes. If a replica is away for
// longer than the remaining tombstones reach back, it needs a larger sync when it returns. That is
// better than to refuse a write although everything was deleted.
func (n *Node) makeRoom(r *reign, size int) bool {
	n.makesRoom <- struct{}{} // one at a time: the next one finds the room that this one made
	defer func() { <-n.makesRoom }()
	limit := min(r.committed(), n.sessions.pinned())
	s := n.engine.Stats()
	if s.DiskFull { // tombstones are not what fills the disk
		return false
	}
	if n.squeeze(size) {
		return true
	}
	for marks := s.MarkBytes; marks > 0; {
		if err := n.engine.Purge(limit, max(0, marks-max(marks/8, int64(size)))); err != nil {
			n.tidied(err)
			return false
		}
		if n.squeeze(size) {
			return true
		}
		left := n.engine.Stats().MarkBytes
		if left >= marks { // replicas still need all of them
			return false
		}
		marks = left
	}
	return false
}

// squeeze reports whether there is room for size bytes, after the engine has freed what is dead.
func (n *Node) squeeze(size int) bool {
	if n.engine.Reserve(size) == nil {
		n.engine.Release(size)
		return true
	}
	e, ok := n.engine.(storage.Settler)
	if !ok {
		return false
	}
	ok, err := e.Squeeze(size)
	n.tidied(err)
	return ok
}
