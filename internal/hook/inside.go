package hook

import (
	"sync"

	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/wait"
)

// Inside is embedded in kv.Node. It has no exported member, so it adds nothing to the API.
type Inside struct {
	node     *node.Node
	host     *Host     // a pointer keeps kv.Node comparable
	attached *sync.Map // from a nil *T to the *T
	tasks    *tasks
}

// NewInside returns the Inside of a node.
func NewInside(n *node.Node, h Host) Inside {
	return Inside{n, &h, new(sync.Map), &tasks{Tasks: wait.NewTasks()}}
}

func (i Inside) inner() Inside { return i }

// NodeOf returns the node within a *kv.Node.
func NodeOf(n interface{ inner() Inside }) *node.Node { return n.inner().node }

// HostOf returns the host of a *kv.Node. It is zero if package kvhost does not run the node.
func HostOf(n interface{ inner() Inside }) Host { return *n.inner().host }

// Attached returns the one T of a *kv.Node, which begins as the zero value. So calls of a package
// on one node can share something without global state.
func Attached[T any](n interface{ inner() Inside }) *T {
	all, key := n.inner().attached, (*T)(nil)
	v, ok := all.Load(key)
	if !ok {
		v, _ = all.LoadOrStore(key, new(T))
	}
	return v.(*T)
}
