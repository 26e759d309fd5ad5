package serverid

import (
	"encoding/hex"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

// ID is a voter's ID in Raft.
type ID string

const diskSeparator = "#disk-"

// MaxLen is the length of the longest ID.
const MaxLen = cluster.MaxNodeID + len(diskSeparator) + 2*len(cluster.ID{})

// WithDisk returns the ID that names a node and its disk.
func WithDisk(node string, disk cluster.ID) ID {
	return ID(node + diskSeparator + hex.EncodeToString(disk[:]))
}

// Split returns the node, and the disk, or zero if the ID names none.
func (id ID) Split() (node string, disk cluster.ID) {
	node = string(id)
	i := strings.LastIndex(node, diskSeparator)
	if i < 0 {
		return node, disk
	}
	b, err := hex.DecodeString(node[i+len(diskSeparator):])
	if err != nil || len(b) != len(disk) {
		return node, disk
	}
	return node[:i], cluster.ID(b)
}

// Node returns the ID of the node.
func (id ID) Node() string {
	node, _ := id.Split()
	return node
}

// Disk returns the ID of the disk, or zero if the ID names none.
func (id ID) Disk() cluster.ID {
	_, disk := id.Split()
	return disk
}

// Address is a voter's address in Raft. It consists of the server ID and the address of the
// transport, because it takes both to dial.
type Address string

// At returns the Address of this server at an address of the transport.
func (id ID) At(addr string) Address { return Address(string(id) + "@" + addr) }

// Split returns the server ID and the address of the transport.
func (a Address) Split() (id ID, addr string) {
	addr = string(a)
	if i := strings.LastIndexByte(addr, '@'); i >= 0 {
		return ID(addr[:i]), addr[i+1:]
	}
	return "", addr
}

// Peer returns the peer to dial.
func (a Address) Peer() transport.Peer {
	id, addr := a.Split()
	return transport.Peer{ID: cluster.NodeID(id.Node()), Addr: addr}
}
