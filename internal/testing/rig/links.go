package rig

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

// LinkFaults is the number of kinds that HarmLink knows.
const LinkFaults = 8

// HarmLink gives the link between two nodes or hosts a fault, until the network is healed. kind is
// below LinkFaults. It returns the name of the fault, and the details for a trace.
func HarmLink(
	net *transport.Network, kind int, r *rand.Rand, a, b cluster.NodeID,
) (name, details string) {
	details = fmt.Sprintf(" %s %s", a, b)
	switch kind {
	case 0, 1:
		net.Cut(a, b)
		return "cut", details
	case 2:
		net.Partition(a, b)
		return "partition", fmt.Sprintf(" %s -> %s", a, b)
	case 3:
		net.Isolate(a)
		return "isolate", " " + string(a)
	case 4:
		net.Hang(a, b)
		return "hang", details
	case 5:
		net.Stall(a, b)
		return "stall", details
	case 6:
		d := Between(r, time.Millisecond, 100*time.Millisecond)
		net.Delay(a, b, d)
		return "delay", fmt.Sprintf("%s by %v", details, d)
	}
	net.Drop(a, b, 0.05)
	return "drop", details
}
