package transport

import (
	"cmp"

	"github.com/hessonite/kv/cluster"
)

// Clustered is implemented by transports that know to which cluster they belong. A node on disk
// stores the cluster ID in its directory, and cannot be opened as a member of another cluster. The
// transports of this package implement it.
type Clustered interface {
	// ClusterID returns the ID of the cluster, or "" if it has none.
	ClusterID() string
}

// ClusterID implements Clustered.
func (t *tcpTransport) ClusterID() string { return t.o.ClusterID }

// ClusterID implements Clustered.
func (nd *memNode) ClusterID() string { return nd.opts.ClusterID }

// Identified is implemented by transports that know to which node they belong. A node or
// coordinator whose ID differs from that of its transport is refused, because others could not find
// it. The transports of this package implement it.
type Identified interface {
	// NodeID returns the ID under which the transport answers.
	NodeID() cluster.NodeID
}

// NodeID implements Identified.
func (t *tcpTransport) NodeID() cluster.NodeID { return t.o.NodeID }

// NodeID implements Identified.
func (nd *memNode) NodeID() cluster.NodeID { return nd.opts.NodeID }

// AddrChecker is implemented by transports that can recognise unusable addresses by their form.
// Addresses in options are checked with it. The TCP transport implements it.
type AddrChecker interface {
	// CheckAddr returns an error that tells why the transport could not dial the address, and what
	// to do. It returns nil if the address may be usable. It does not contact the address.
	CheckAddr(addr string) error
}

// CheckAddr implements AddrChecker.
func (t *tcpTransport) CheckAddr(addr string) error {
	return cmp.Or(checkAddr(addr), t.checkProtected(addr))
}

var (
	_ Clustered   = (*tcpTransport)(nil)
	_ Clustered   = (*memNode)(nil)
	_ Identified  = (*tcpTransport)(nil)
	_ Identified  = (*memNode)(nil)
	_ AddrChecker = (*tcpTransport)(nil)
)
