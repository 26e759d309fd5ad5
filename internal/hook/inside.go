package hook

import "github.com/hessonite/kv/internal/node"

// Inside is embedded in kv.Node. It has no exported member, so it adds nothing to the API.
type Inside struct{ node *node.Node }

// NewInside returns the Inside of a node.
func NewInside(n *node.Node) Inside { return Inside{n} }

func (i Inside) inner() *node.Node { return i.node }

// NodeOf returns the node within a *kv.Node.
func NodeOf(n interface{ inner() *node.Node }) *node.Node { return n.inner() }
