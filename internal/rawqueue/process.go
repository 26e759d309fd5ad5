package rawqueue

import (
	"context"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
)

// The lease of an idle consumer outlasts its process by minutes, because it is seldom renewed. So
// the ID of a consumer names its process, and a page can ask whether that still runs.

// processMark stands between the random text of a consumer's ID and its process.
const processMark = "."

// ProcessOf returns the text that represents a node's process in the IDs of its consumers.
func ProcessOf(n *kv.Node) string {
	s := n.Status()
	return processTag(cluster.NodeID(s.ID), s.Incarnation)
}

// processTag is short, because the key of each running job contains it.
func processTag(id cluster.NodeID, incarnation cluster.Incarnation) string {
	return fmt.Sprintf("%s%04x", nodeTag(id), uint16(incarnation))
}

func nodeTag(id cluster.NodeID) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(id)))
}

// Processes finds the consumers whose process has ended or does not answer. It asks each node only
// once, so it suits one request. It is not safe for concurrent use.
type Processes struct {
	node    *kv.Node
	running map[cluster.NodeID]string // the processTag, or "" if the node does not answer
}

// NewProcesses returns Processes that ask through a node.
func NewProcesses(n *kv.Node) *Processes {
	return &Processes{node: n, running: map[cluster.NodeID]string{}}
}

// SilentConsumers counts such consumers of a queue. It cannot tell those of v0.9, and those on
// nodes that the view does not list.
func (p *Processes) SilentConsumers(ctx context.Context, q Queue) (count int, _ error) {
	leases, err := q.queueKeys(p.node.Reader(ctx), Consumers, kv.Limit(sample))
	if err != nil {
		return 0, err
	}
	for _, lease := range leases {
		name, _, _ := strings.Cut(lease, "-")
		_, process, _ := strings.Cut(name, processMark)
		if p.isSilent(ctx, process) {
			count++
		}
	}
	return count, nil
}

func (p *Processes) isSilent(ctx context.Context, process string) bool {
	for id, info := range p.node.View().Nodes {
		if !strings.HasPrefix(process, nodeTag(id)) {
			continue
		}
		if _, isAsked := p.running[id]; !isAsked {
			p.running[id] = ""
			if answer := hook.NodeOf(p.node).Ask(ctx, info); answer.Err == nil {
				p.running[id] = processTag(id, answer.Incarnation)
			}
		}
		return p.running[id] != process
	}
	return false
}
