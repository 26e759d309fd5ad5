package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/examples/redisserver/internal/resp"
)

// keptMigrations is how many migrations are listed, unless more than that are under way.
const keptMigrations = 1000

// migration is one job of CLUSTER MIGRATESLOTS, on its source or its target.
type migration struct {
	name           string
	slots          cluster.SlotSet
	source, target cluster.NodeID
	created        time.Time
	cancel         context.CancelFunc // nil on the target

	state, message string // these change, under the lock of migrations
	updated        time.Time
}

func (m *migration) ended() bool {
	return m.state == "success" || m.state == "failed" || m.state == "cancelled"
}

// migrations are the jobs that this server has had a part in, newest first.
type migrations struct {
	mu   sync.Mutex
	jobs []*migration
	turn chan struct{} // is full while a job runs: a group splits once at a time
}

// add lists all of the jobs or none. own are the slots of this node's group.
func (ms *migrations) add(own cluster.SlotSet, jobs ...*migration) (fault string) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if fault := clash(own, slices.Concat(ms.jobs, jobs)); fault != "" {
		return fault
	}
	for _, m := range jobs {
		m.created, m.updated = time.Now(), time.Now()
		ms.jobs = slices.Insert(ms.jobs, 0, m)
	}
	for i := len(ms.jobs) - 1; i >= 0 && len(ms.jobs) > keptMigrations; i-- {
		if ms.jobs[i].ended() {
			ms.jobs = slices.Delete(ms.jobs, i, i+1)
		}
	}
	return ""
}

// clash says why the jobs that are under way cannot all succeed.
func clash(own cluster.SlotSet, jobs []*migration) (fault string) {
	var leaving cluster.SlotSet
	targets := map[cluster.NodeID]bool{}
	for _, m := range slices.DeleteFunc(jobs, (*migration).ended) {
		for slot := range m.slots.Intersect(leaving).All() {
			return fmt.Sprintf("ERR I am already migrating slot %d", slot)
		}
		if targets[m.target] {
			return "ERR the target node takes one migration only; name all its ranges in one SLOTSRANGE"
		}
		leaving, targets[m.target] = leaving.Union(m.slots), true
	}
	if !own.IsEmpty() && own.Minus(leaving).IsEmpty() {
		return "ERR this node must keep some slots; to move all, use CLUSTER REPLICATE and FAILOVER"
	}
	return ""
}

func (ms *migrations) set(m *migration, state, message string) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	m.state = state
	m.message = message
	m.updated = time.Now()
}

func (ms *migrations) list() (all []migration) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	for _, m := range ms.jobs {
		all = append(all, *m)
	}
	return all
}

// CLUSTER MIGRATESLOTS SLOTSRANGE first last [first last ...] NODE id [SLOTSRANGE ...] answers when
// the jobs have begun.
func clusterMigrateSlots(c *client, args [][]byte) {
	s := c.s
	jobs, fault := s.parseMigrations(args[:len(args)-1])
	if fault != "" {
		c.Fail(fault)
		return
	}
	ctx, cancel := context.WithCancel(s.ctx)
	for _, m := range jobs {
		m.cancel = cancel
	}
	if fault := s.moves.add(s.ownSlots(), jobs...); fault != "" {
		cancel()
		c.Fail(fault)
		return
	}
	s.background.Go(func() {
		defer cancel()
		for _, m := range jobs {
			s.export(ctx, m)
		}
	})
	c.OK()
}

func (s *server) parseMigrations(args [][]byte) (jobs []*migration, fault string) {
	is := func(word string) func([]byte) bool {
		return func(b []byte) bool {
			return len(b) == len(word) && strings.EqualFold(string(b), word)
		}
	}
	for all := (cluster.SlotSet{}); len(args) > 0; {
		end := slices.IndexFunc(args, is("node"))
		switch {
		case !is("slotsrange")(args[0]) || end < 0 || end == len(args)-1:
			return nil, syntaxError
		case end == 1:
			return nil, "ERR No slot ranges specified"
		case end%2 == 0:
			return nil, "ERR No end slot for final slot range"
		}
		slots, fault := parseSlots(args[1:end], true)
		name := args[end+1]
		target, known := s.named(name)
		switch {
		case fault != "":
			return nil, fault
		case !known:
			return nil, "ERR Unknown node name: " + resp.Clean(name[:min(len(name), 64)])
		case slots.Overlaps(all):
			return nil, "ERR Slot ranges in migrations overlap"
		}
		var id [20]byte
		_, _ = rand.Read(id[:]) // it never fails
		m := &migration{name: hex.EncodeToString(id[:]), slots: slots, state: "waiting",
			source: cluster.NodeID(s.cfg.id), target: target.ID}
		if fault := s.cannotSplit(m); fault != "" {
			return nil, fault
		}
		jobs = append(jobs, m)
		all = all.Union(slots)
		args = args[end+2:]
	}
	return jobs, ""
}

// cannotSplit says why a split cannot do a job.
func (s *server) cannotSplit(m *migration) (fault string) {
	v := s.node.View()
	own, member := v.GroupOf(m.source)
	theirs, taken := v.GroupOf(m.target)
	var whole cluster.SlotSet
	for shard := range m.slots.Shards() {
		whole = whole.Union(shard.Slots())
	}
	switch {
	case member && own.Primary.Node != m.source:
		return "ERR Slot migration can only be used on primary nodes"
	case !m.slots.Minus(own.Slots).IsEmpty():
		return "ERR Slots are not served by this node"
	case m.target == m.source:
		return "ERR Target node can not be this node"
	case !whole.Equal(m.slots):
		return fmt.Sprintf("ERR slots migrate in whole blocks of %d, here %s",
			cluster.SlotsPerShard, slotRanges(whole))
	case taken && theirs.ID != own.ID:
		return "ERR the target node is in another group, and groups do not merge; " +
			"name an empty node without slots, or a replica of this one"
	case s.cfg.minInSync > 1:
		return "ERR the target node would be alone in its group, which -min-in-sync does not allow"
	}
	return ""
}

func slotRanges(set cluster.SlotSet) string {
	var all []string
	for first, last := range set.Ranges() {
		all = append(all, fmt.Sprintf("%d-%d", first, last))
	}
	return strings.Join(all, " ")
}

func clusterGetMigrations(c *client, _ [][]byte) {
	all := c.s.moves.list()
	c.Array(len(all))
	for _, m := range all {
		operation := "EXPORT"
		if m.cancel == nil {
			operation = "IMPORT"
		}
		c.Map(10)
		c.Pair("name", m.name)
		c.Pair("operation", operation)
		c.Pair("slot_ranges", slotRanges(m.slots))
		c.Pair("target_node", redisID(m.target))
		c.Pair("source_node", redisID(m.source))
		c.Bulk("create_time")
		c.Int(m.created.Unix())
		c.Bulk("last_update_time")
		c.Int(m.updated.Unix())
		c.Bulk("last_ack_time")
		c.Int(m.updated.Unix())
		c.Pair("state", m.state)
		c.Pair("message", m.message)
	}
}

// CLUSTER CANCELSLOTMIGRATIONS ends the jobs that this server has begun. One whose split is being
// decided may still succeed.
func clusterCancelMigrations(c *client, _ [][]byte) {
	found := false
	for _, m := range c.s.moves.list() {
		if m.cancel != nil && !m.ended() {
			m.cancel()
			found = true
		}
	}
	if !found {
		c.Fail("ERR No migrations ongoing")
		return
	}
	c.OK()
}
