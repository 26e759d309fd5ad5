package kvtest

import (
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/kvhost"
)

func (c *Hosts) id(i int) cluster.NodeID { return cluster.NodeID(c.machine(i).id) }

// SlowLink delays all that one host sends to another by d. The other direction stays as it is.
func (c *Hosts) SlowLink(from, to int, d time.Duration) {
	c.Network.DelayOneWay(c.id(from), c.id(to), d)
}

// LossyLink loses each message that one host sends to another with a probability from 0 to 1. As
// over TCP, no message is lost in silence: its connection breaks. The other direction stays as it
// is.
func (c *Hosts) LossyLink(from, to int, probability float64) {
	c.Network.DropOneWay(c.id(from), c.id(to), probability)
}

// DeadLink lets nothing through from one host to another. The other direction stays as it is, but
// connections between the two break after some seconds, and new ones hang.
func (c *Hosts) DeadLink(from, to int) { c.Network.Partition(c.id(from), c.id(to)) }

// HealLink ends the faults between two hosts, in both directions.
func (c *Hosts) HealLink(a, b int) { c.Network.HealLink(c.id(a), c.id(b)) }

// SlowDisk makes each commit of a host's nodes, and each write of its voter, take d longer. Like
// the other faults of a disk, that lasts until HealDisk, also if the host is killed.
func (c *Hosts) SlowDisk(i int, d time.Duration) {
	c.machine(i).disk.change(func(s *diskState) { s.delay = d })
}

// HangDisk makes the commits of a host's nodes, and the writes of its voter, wait until HealDisk.
// Reads go on, as they do from the operating system's cache. The other hosts take over its roles
// within a few seconds.
func (c *Hosts) HangDisk(i int) { c.machine(i).disk.change(func(s *diskState) { s.hung = true }) }

// FillDisk leaves a host's nodes that many free bytes, as if another program had filled the disk.
// Below 512 MiB a primary refuses writes, and below 128 MiB a node that must commit fails. The
// voter is not affected: it mostly overwrites its own file, which needs no space.
func (c *Hosts) FillDisk(i int, free int64) {
	c.machine(i).disk.change(func(s *diskState) { s.full, s.free = true, max(free, 0) })
}

// HealDisk ends the faults of a host's disk. Writes that hang go on. The host reopens a node that
// has failed within about 30 s, as it does in production.
func (c *Hosts) HealDisk(i int) {
	c.machine(i).disk.change(func(s *diskState) {
		s.delay = 0
		s.hung = false
		s.full = false
	})
}

// ShiftClock sets the wall clock of a host to the true time plus d, so 0 puts it right. That lasts
// when the host is killed or restarted. The store sees the shifted clock, and time.Now does not. If
// most peers are shifted alike, the cluster believes them, and kv.Node.Now follows.
func (c *Hosts) ShiftClock(i int, d time.Duration) { c.machine(i).clock.Store(int64(d)) }

// connectClock gives a host that is about to be opened the machine's clock. A hook that is set
// already stays.
func (m *machine) connectClock(o *kvhost.Options) {
	hooks := &private.Of(&o.Node).Node
	wall := hooks.Wall
	if wall == nil {
		wall = time.Now
	}
	hooks.Wall = func() time.Time { return wall().Add(time.Duration(m.clock.Load())) }
}

// Heal ends all faults of links, disks and clocks. It starts no host.
func (c *Hosts) Heal() {
	c.Network.Heal()
	for i := range c.Len() {
		c.HealDisk(i)
		c.ShiftClock(i, 0)
	}
}
