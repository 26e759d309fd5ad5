package cluster

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
)

// A copy of a directory gets a new store ID, because its original may start again. The copy is
// complete if the view still names the incarnation that closed the original. Only Apply can check
// that without a race, so the ID carries the claim: random bytes, a hash, and a mark. Views and
// commands keep their formats, and an earlier release sees just another store.
const (
	copyRandom = 6 // bytes that tell two copies of one directory apart
	copyMark   = "copy"
)

// NewCopyID returns a StoreID for a copy of the store of. closer is the incarnation that had closed
// the original when it was copied, or zero if none had. See Announce.
func NewCopyID(of StoreID, closer Incarnation) StoreID {
	return StoreID(NewID()).claiming(of, closer)
}

// claiming keeps the random bytes of id, and derives the rest.
func (id StoreID) claiming(of StoreID, closer Incarnation) StoreID {
	text := slices.Concat(id[:copyRandom], of[:])
	sum := sha256.Sum256(binary.LittleEndian.AppendUint64(text, uint64(closer)))
	copy(id[copyRandom:], sum[:])
	return StoreID(ID(id).marked([]byte(copyMark)))
}

// IsCopy reports whether the ID is one of NewCopyID.
func (id StoreID) IsCopy() bool { return bytes.HasSuffix(id[:], []byte(copyMark)) }

// continues reports whether n runs on a copy of the directory that old has closed.
func (n NodeInfo) continues(old NodeInfo) bool {
	return n.Kind == old.Kind && n.Store == n.Store.claiming(old.Store, old.Incarnation)
}

// continued returns the group after one of its nodes came back on a complete copy. The member
// keeps its place. The original is another store from now on.
func (g Group) continued(n NodeInfo) Group {
	g.Members = slices.Clone(g.Members)
	i, _ := g.find(n.ID)
	if g.Primary == g.Members[i].MemberID {
		g.Primary = n.MemberID()
	}
	g.Members[i].MemberID = n.MemberID()
	return g
}

// UnsureCopy returns a member that runs on a copy of a directory which may be incomplete, if the
// group waits for a primary. Otherwise it returns "".
func (g Group) UnsureCopy() NodeID {
	if !g.Primary.IsZero() && g.Transition.Kind != Failover || g.Transition.Disputed() {
		return ""
	}
	for _, m := range g.Members {
		if m.Unsure && m.Store.IsCopy() {
			return m.Node
		}
	}
	return ""
}

// Copied returns an error that tells an operator why the UnsureCopy does not lead, and what to do.
// It returns nil if there is none.
func (g Group) Copied() error {
	id := g.UnsureCopy()
	if id == "" {
		return nil
	}
	return fmt.Errorf("the directory of %q is a copy that may lack acknowledged writes (a copy "+
		"serves by itself only if it was made after the node's last Close); "+
		"start all members of group %s, and if none takes over, call Failover with Force on the "+
		"one with the highest LSN; the command is `kvctl failover -force NODE`",
		id, g.ID)
}
