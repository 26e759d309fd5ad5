package main

import (
	"context"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/examples/redisserver/internal/resp"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

var clusterCommands = subcommands{
	"info":                  {0, 0, clusterInfo, ""},
	"report":                {0, 0, clusterReport, ""},
	"myid":                  {0, 0, clusterMyID, ""},
	"nodes":                 {0, 0, clusterNodes, ""},
	"slots":                 {0, 0, clusterSlots, ""},
	"shards":                {0, 0, clusterShards, ""},
	"keyslot":               {1, 1, clusterKeySlot, "<key>"},
	"countkeysinslot":       {1, 1, clusterCountKeys, "<slot>"},
	"getkeysinslot":         {2, 2, clusterGetKeys, "<slot> <count>"},
	"addslots":              {1, -1, clusterAddSlots, "<slot> ..."},
	"addslotsrange":         {2, -1, clusterAddSlots, "<first> <last> ..."},
	"delslots":              {1, -1, clusterDelSlots, "<slot> ..."},
	"delslotsrange":         {2, -1, clusterDelSlots, "<first> <last> ..."},
	"migrateslots":          {2, -1, clusterMigrateSlots, "SLOTSRANGE <first> <last> NODE <id>"},
	"getslotmigrations":     {0, 0, clusterGetMigrations, ""},
	"cancelslotmigrations":  {0, 0, clusterCancelMigrations, ""},
	"meet":                  {2, 3, clusterMeet, "<ip> <port>"},
	"forget":                {1, 1, clusterForget, "<id>"},
	"replicate":             {1, 2, clusterReplicate, "<id> [SYNC|ASYNC]"},
	"replicas":              {1, 1, clusterReplicas, "<id>"},
	"slaves":                {1, 1, clusterReplicas, "<id>"},
	"failover":              {0, 1, clusterFailover, "[FORCE|TAKEOVER|ABORT]"},
	"reset":                 {0, 1, clusterReset, "[HARD|SOFT]"},
	"bumpepoch":             {0, 0, clusterBumpEpoch, ""},
	"count-failure-reports": {1, 1, func(c *client, _ [][]byte) { c.Int(0) }, "<id>"},
}

func cmdCluster(c *client, args [][]byte) {
	switch sub := keyword(args[1]); {
	case strings.HasSuffix(sub, "slotsrange") && len(args)%2 != 0:
		c.wrongNumber("cluster|" + sub)
	case !c.s.cfg.clustered():
		c.Fail(notClustered)
	default: // with its own name behind the words, for those that serve two
		clusterCommands.run(c, append(args[:len(args):len(args)], args[1]))
	}
}

func clusterMyID(c *client, _ [][]byte)       { c.Bulk(redisID(cluster.NodeID(c.s.cfg.id))) }
func clusterKeySlot(c *client, args [][]byte) { c.Int(int64(cluster.KeySlot(args[0]))) }

// redisID is the name of a node in the form that Redis' tools expect: 40 hexadecimal digits, always
// the same for an ID.
func redisID(id cluster.NodeID) string {
	sum := sha1.Sum([]byte("redisserver node " + string(id)))
	return hex.EncodeToString(sum[:])
}

// named finds a node of the view by either of its names.
func (s *server) named(name []byte) (cluster.NodeInfo, bool) {
	v := s.node.View()
	if n, ok := v.Nodes[cluster.NodeID(name)]; ok {
		return n, true
	}
	for id, n := range v.Nodes {
		if strings.EqualFold(redisID(id), string(name)) {
			return n, true
		}
	}
	return cluster.NodeInfo{}, false
}

func (c *client) unknownNode(name []byte) {
	c.Fail("ERR Unknown node " + resp.Clean(name[:min(len(name), 64)]))
}

// parseSlot reads a slot.
func parseSlot(b []byte) (cluster.Slot, string) {
	n, err := resp.ParseInt(b)
	if err != nil || n < 0 || n >= cluster.NumSlots {
		return 0, "ERR Invalid or out of range slot"
	}
	return cluster.Slot(n), ""
}

// parseSlots reads what stands behind ADDSLOTS and its like.
func parseSlots(args [][]byte, ranges bool) (set cluster.SlotSet, fault string) {
	step := 1
	if ranges {
		step = 2
	}
	for i := 0; i < len(args); i += step {
		first, fault := parseSlot(args[i])
		if fault != "" {
			return set, fault
		}
		last, fault := parseSlot(args[i+step-1])
		if fault != "" {
			return set, fault
		}
		if first > last {
			return set, fmt.Sprintf("ERR start slot number %d is greater than end slot number %d",
				first, last)
		}
		more := cluster.Slots(first, last)
		if twice := set.Intersect(more); !twice.IsEmpty() {
			for s := range twice.All() {
				return set, fmt.Sprintf("ERR Slot %d specified multiple times", s)
			}
		}
		set = set.Union(more)
	}
	return set, ""
}

func isRange(args [][]byte) ([][]byte, bool) {
	return args[:len(args)-1], strings.HasSuffix(keyword(args[len(args)-1]), "range")
}

func clusterAddSlots(c *client, args [][]byte) {
	set, fault := parseSlots(isRange(args))
	if fault != "" {
		c.Fail(fault)
		return
	}
	busy := func(owned cluster.SlotSet) bool {
		for slot := range owned.Intersect(set).All() {
			c.Fail(fmt.Sprintf("ERR Slot %d is already busy", slot))
			return true
		}
		return false
	}
	if busy(c.s.ownSlots()) {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, orderTimeout)
	defer cancel()
	_, err := c.s.node.AssignSlots(ctx, set)
	switch {
	case err == nil:
		c.OK()
	case errors.Is(err, cluster.ErrSlotOwned) && busy(c.s.assigned()):
	default:
		c.refused(err)
	}
}

// assigned are the slots of all groups.
func (s *server) assigned() (set cluster.SlotSet) {
	for _, g := range s.node.View().Groups {
		set = set.Union(g.Slots)
	}
	return set
}

func clusterDelSlots(c *client, args [][]byte) {
	set, fault := parseSlots(isRange(args))
	if fault != "" {
		c.Fail(fault)
		return
	}
	for slot := range set.Minus(c.s.ownSlots()).All() {
		if _, ok := c.s.node.View().Owner(slot); ok {
			c.Fail(fmt.Sprintf("ERR Slot %d is served by another node: order it there", slot))
		} else {
			c.Fail(fmt.Sprintf("ERR Slot %d is already unassigned", slot))
		}
		return
	}
	c.ordered(func(ctx context.Context) error { return c.s.node.ReleaseSlots(ctx, set) })
}

func clusterCountKeys(c *client, args [][]byte) {
	slot, fault := parseSlot(args[0])
	if fault != "" {
		c.Fail("ERR Invalid slot")
		return
	}
	if !c.s.ownSlots().Has(slot) {
		c.Int(0)
		return
	}
	n, err := c.s.node.Count(c.ctx, nil, c.s.ownData(), kv.InSlot(slot))
	if err != nil {
		c.failed(err)
		return
	}
	c.Int(int64(n))
}

func clusterGetKeys(c *client, args [][]byte) {
	slot, fault := parseSlot(args[0])
	n, err := resp.ParseInt(args[1])
	if fault != "" || err != nil || n < 0 {
		c.Fail("ERR Invalid slot or number of keys")
		return
	}
	var keys []string
	if n > 0 && c.s.ownSlots().Has(slot) {
		for it, err := range c.s.scanSlot(c.ctx, c.s.ownData(), slot, nil, int(min(n, 1<<30))) {
			if err != nil {
				c.failed(err)
				return
			}
			keys = append(keys, string(it.Key))
		}
	}
	c.Bulks(keys...)
}

// CLUSTER MEET finds that a node is in the cluster already, or says how it gets there.
func clusterMeet(c *client, args [][]byte) {
	args = args[:len(args)-1]
	if n, err := resp.ParseInt(args[1]); err != nil || n < 1 || n > 65535 {
		c.Fail("ERR Invalid node address specified: " + resp.Clean(args[0]) + ":" +
			resp.Clean(args[1]))
		return
	}
	addr := net.JoinHostPort(string(args[0]), string(args[1]))
	if _, ok := c.s.peers.ByAddress(addr); ok || addr == c.s.address {
		c.OK()
		return
	}
	c.Fail("ERR a node enters the cluster when it is started: start that server with -join " +
		c.s.peerAddress())
}

// CLUSTER FORGET is repeated while the node was heard a moment ago, if nobody hears it now. A voter
// that is forgotten votes no more.
func clusterForget(c *client, args [][]byte) {
	s := c.s
	n, ok := s.named(args[0])
	switch {
	case !ok:
		c.unknownNode(args[0])
		return
	case n.ID == cluster.NodeID(s.cfg.id):
		c.Fail("ERR I tried hard but I can't forget myself...")
		return
	case s.node.Status().Role == replica.RoleReplica && s.node.Status().Primary == string(n.ID):
		c.Fail("ERR Can't forget my master!")
		return
	}
	c.ordered(func(ctx context.Context) error {
		wait := time.NewTicker(200 * time.Millisecond)
		defer wait.Stop()
		for began := time.Now(); ; {
			err := s.node.Forget(ctx, string(n.ID), kv.WithStore(n.Store))
			// An earlier try may have forgotten the node.
			if _, listed := s.coordinator.View().Nodes[n.ID]; err == nil || !listed {
				err = s.dropVoter(ctx, n.ID)
			}
			// A node that has just ended still counts as alive. And if it led the voters, they now
			// elect another leader. Both steps may be repeated.
			_, up := s.peers.Lookup(n.ID)
			justEnded := !up && errors.Is(err, cluster.ErrAlive)
			electing := errors.Is(err, cluster.ErrUnavailable) && time.Since(began) < voterTimeout
			if !justEnded && !electing {
				return err
			}
			select {
			case <-ctx.Done():
				return err
			case <-wait.C:
			}
		}
	})
}

// CLUSTER REPLICATE id [SYNC | ASYNC]: ASYNC, as Redis does, answers when the cluster has decided
// it; SYNC when the node follows, and otherwise says why it does not.
func clusterReplicate(c *client, args [][]byte) {
	s := c.s
	args = args[:len(args)-1]
	async := true
	if len(args) == 2 {
		switch strings.ToLower(string(args[1][:min(len(args[1]), 8)])) {
		case "async":
		case "sync":
			async = false
		default:
			c.Fail(syntaxError)
			return
		}
	}
	n, ok := s.named(args[0])
	switch {
	case !ok:
		c.unknownNode(args[0])
		return
	case n.ID == cluster.NodeID(s.cfg.id):
		c.Fail("ERR Can't replicate myself")
		return
	}
	if g, ok := s.node.View().GroupOf(n.ID); ok && g.Primary.Node != n.ID {
		c.Fail("ERR I can only replicate a master, not a replica.")
		return
	}
	if async {
		c.ordered(func(ctx context.Context) error {
			return s.node.Replicate(ctx, string(n.ID), kv.Async())
		})
		return
	}
	var err error
	c.watched(func(ctx context.Context) { err = s.node.Replicate(ctx, string(n.ID)) })
	c.done(err)
}

// CLUSTER FAILOVER [FORCE | TAKEOVER | ABORT] answers when this replica leads.
func clusterFailover(c *client, args [][]byte) {
	s := c.s
	var o kv.FailoverOptions
	if args = args[:len(args)-1]; len(args) == 1 {
		switch strings.ToLower(string(args[0][:min(len(args[0]), 16)])) {
		case "force":
			o.Force = true
		case "takeover":
			o.Force, o.AssertDead = true, true
		case "abort":
			if !s.orders.abort() {
				c.Fail("ERR No failover in progress.")
				return
			}
			c.OK()
			return
		default:
			c.Fail(syntaxError)
			return
		}
	}
	if s.node.Status().Role != replica.RoleReplica {
		c.Fail("ERR You should send CLUSTER FAILOVER to a replica")
		return
	}
	err := s.orders.run(c.ctx, orderTimeout, func(ctx context.Context) error {
		return s.takeOver(ctx, o)
	})
	c.done(err)
}

// takeOver makes this replica the primary. A primary that answers is asked to hand over: it holds
// its clients' writes meanwhile, and none of them fails. If it does not answer, or by force, the
// cluster decides.
func (s *server) takeOver(ctx context.Context, o kv.FailoverOptions) error {
	primary := cluster.NodeID(s.node.Status().Primary)
	if _, up := s.peers.Lookup(primary); up && !o.Force {
		asked, err := s.peers.AskHandOver(ctx,
			transport.Peer{ID: primary, Addr: s.node.View().Nodes[primary].Addr})
		switch {
		case asked && err != nil:
			return err
		case asked:
			return s.node.Wait(ctx, func(st kv.Status) bool { return st.State == replica.Primary })
		}
		s.log.Warn("the primary does not answer; taking over without it",
			"primary", primary, "error", err)
	}
	_, err := s.node.Failover(ctx, o)
	return err
}

// CLUSTER RESET [HARD | SOFT]: SOFT leaves the group and keeps the data, HARD drops both.
func clusterReset(c *client, args [][]byte) {
	s := c.s
	hard := false
	if args = args[:len(args)-1]; len(args) == 1 {
		switch strings.ToLower(string(args[0][:min(len(args[0]), 8)])) {
		case "hard":
			hard = true
		case "soft":
		default:
			c.Fail(syntaxError)
			return
		}
	}
	switch st := s.node.Status(); {
	case st.Role != replica.RoleReplica && st.Keys > 0 && st.Slots > 0:
		c.Fail("ERR CLUSTER RESET can't be called with master nodes containing keys")
	case hard:
		c.ordered(s.node.Reset)
	case st.Role == replica.RoleReplica:
		c.ordered(s.node.Detach)
	case st.Slots > 0: // and no key
		c.ordered(s.node.Reset)
	default: // it is in no group
		c.OK()
	}
}

// CLUSTER BUMPEPOCH changes nothing: the cluster gives each term its epoch.
func clusterBumpEpoch(c *client, _ [][]byte) {
	c.Simple("STILL " + strconv.FormatUint(uint64(c.s.node.Status().Epoch), 10))
}
