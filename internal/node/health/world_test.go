//go:build heavy

package health

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
)

// world is a model of a group on three hosts, which turns faults into signs and carries verdicts
// out. One caller writes, waits for the members in sync, and pauses. It has no goroutine and no
// clock, so it replays exactly.
type world struct {
	now            time.Duration
	hosts          []*host
	primary        *host
	epoch          cluster.Epoch
	roles, members table
	random         *rand.Rand
	flags          map[string]bool // see TestScripts

	lsn       cluster.LSN
	nextWrite time.Duration
	failover  time.Duration // when it ends, or zero
	heir      *host         // of the hand-over under way
	handFails bool
	handed    cluster.Epoch

	story []event
	short time.Duration // with fewer than three copies in sync
}

type event struct {
	at   time.Duration
	text string
}

// faults are what is wrong with a host, or with its links.
type faults struct {
	disk, delay, slowLink      time.Duration
	hangs, full, failed        bool
	dead, stopped, cut, closed bool
	loss                       float64
	breaksEvery                time.Duration
	cutFrom                    *host
}

type host struct {
	faults
	id       cluster.NodeID
	info     cluster.HostInfo
	process  cluster.Incarnation
	distance time.Duration
	turns    []*turn

	member   cluster.Member
	out      Absence
	recalled bool
	memory   Memory
	paths    map[*host]Path

	queue    []flight // records on their way to it
	meter    *Meter
	advanced time.Duration // when it last acknowledged a record, or lacked none
	heard    time.Duration // by the primary
	alive    time.Duration // when the coordinator last heard it
	broke    bool
}

type flight struct {
	lsn cluster.LSN
	due time.Duration
}

// turn is a fault that comes and goes.
type turn struct {
	set       func(on bool)
	good, bad func() time.Duration
	on        bool
	next      time.Duration
}

const (
	step        = 10 * ms
	linkTimeout = 3 * time.Second
)

func newWorld(roles, members table) *world {
	w := &world{epoch: 1, roles: roles, members: members, random: rand.New(rand.NewPCG(1, 1)),
		flags: map[string]bool{}}
	for _, id := range []cluster.NodeID{"a", "b", "c"} {
		w.hosts = append(w.hosts, &host{id: id, process: 1, meter: &Meter{},
			paths:  map[*host]Path{},
			member: cluster.Member{MemberID: cluster.MemberID{Node: id}, InSync: true}})
	}
	w.primary = w.hosts[0]
	return w
}

func (w *world) time() time.Time { return start.Add(w.now) }

func (w *world) tell(format string, args ...any) {
	w.story = append(w.story, event{w.now, fmt.Sprintf(format, args...)})
}

func (h *host) runs() bool     { return !h.dead && !h.stopped }
func (h *host) required() bool { return h.member.InSync || h.recalled }

func (h *host) reaches(o *host) bool {
	return h == o || h.runs() && o.runs() && !h.cut && !o.cut && h.cutFrom != o && o.cutFrom != h
}

func (w *world) connected(h *host) bool { return !h.dead && w.now-h.heard < linkTimeout }

func (w *world) serves() bool {
	return w.failover == 0 && !w.primary.dead && !w.primary.failed && !w.flags["no-lease"]
}

// roundTrip draws the time of an exchange between two hosts.
func (w *world) roundTrip(h, o *host) (d time.Duration) {
	if h == o {
		return 0
	}
	for range 2 { // as TCP does, a lost packet is sent again ever later
		for again := 205 * ms; w.random.Float64() < max(h.loss, o.loss); again *= 2 {
			d += again
		}
	}
	busy := time.Duration(w.random.Float64() * float64(h.delay+o.delay))
	return d + busy + h.slowLink + o.slowLink + max(h.distance, o.distance) + ms/2
}

// runUntil lets time pass.
func (w *world) runUntil(end time.Duration) {
	for ; w.now < end; w.now += step {
		for _, h := range w.hosts {
			for _, t := range h.turns {
				if w.now >= t.next {
					t.on = !t.on
					t.set(t.on)
					if t.next = w.now + t.good(); t.on {
						t.next = w.now + t.bad()
					}
				}
			}
			w.deliver(h)
		}
		awaited := func(h *host) bool { return h.required() && len(h.queue) > 0 }
		if !slices.ContainsFunc(w.hosts, awaited) && w.now >= w.nextWrite && !w.flags["idle"] {
			w.write()
		}
		if w.now%time.Second == 0 {
			w.exchange()
		}
		if w.now%Period == 0 {
			w.coordinate()
			for _, h := range w.hosts {
				w.look(h)
			}
		}
	}
}

func (w *world) write() {
	if !w.serves() || !w.primary.runs() {
		return
	}
	w.lsn++
	for _, h := range w.hosts {
		due := w.now + w.roundTrip(w.primary, h) + h.disk + ms/2
		if w.flags["large-values"] && h != w.primary && w.lsn%100 == 0 {
			due += time.Second + time.Duration(w.random.Int64N(int64(time.Second)))
		}
		if w.connected(h) {
			h.meter.Sent(w.lsn, w.time())
		}
		h.queue = append(h.queue, flight{w.lsn, due})
	}
}

func (w *world) deliver(h *host) {
	reached := w.primary.reaches(h)
	if h.breaksEvery > 0 && w.now%h.breaksEvery == 0 {
		for _, o := range w.hosts {
			o.broke = o.broke || o != w.primary && (o == h || h == w.primary)
		}
	}
	if was := w.now-step-h.heard < linkTimeout; reached {
		h.heard = w.now
	} else if was && !w.connected(h) {
		h.broke, h.meter, h.heard = true, &Meter{}, -time.Hour
	}
	if !h.dead && !h.stopped && !h.cut {
		h.alive = w.now
	}
	// The replica tells now and then that parts of a large record arrive.
	if len(h.queue) == 0 || reached && w.isLarge(h) && w.now-h.advanced >= 800*ms {
		h.advanced = w.now
	}
	for len(h.queue) > 0 && reached && !h.hangs && !h.failed && h.queue[0].due <= w.now {
		h.meter.Arrived(h.queue[0].lsn, start.Add(max(h.queue[0].due, w.now-step)))
		if h.queue, h.advanced = h.queue[1:], w.now; h.required() {
			w.nextWrite = w.now + 20*ms
		}
	}
}

func (w *world) isLarge(h *host) bool {
	return w.flags["large-values"] && len(h.queue) > 0 && h.queue[0].lsn%100 == 0
}

func (w *world) exchange() {
	for _, h := range w.hosts {
		for _, o := range w.hosts {
			if h != o && h.runs() {
				h.paths[o] = h.paths[o].Note(w.time(), w.roundTrip(h, o), !h.reaches(o) || o.closed,
					max(h.delay, o.delay))
			}
		}
	}
}

// link is what package kvhost makes of the paths.
func (w *world) link(h, to *host) Link {
	now := w.time()
	l := h.paths[to].Link(now)
	if !l.Silent {
		l.ShutOut = to.paths[h].Link(now).Silent
		l.Commit = to.disk
	}
	for _, third := range w.hosts {
		if _, reached := h.paths[third].Good(now); third != to && third != h {
			l.SeesLess = reached && !l.Silent && to.paths[third].Link(now).Silent
			if g, ok := third.paths[to].Good(now); ok && h.paths[to].IsDetour(g, now) {
				l.Detours = append(l.Detours, string(third.id))
			}
		}
	}
	return l
}

func (w *world) isGone(h *host) bool { return w.now-h.alive > time.Second }

// coordinate does what the voters and the primary's term do.
func (w *world) coordinate() {
	p := w.primary
	switch {
	case w.heir != nil:
		if w.handed, w.handFails = w.epoch, w.flags["hand-overs-fail"]; !w.handFails &&
			!w.flags["operator-busy"] {
			w.promote(w.heir)
		}
		w.heir = nil
	case w.failover > 0 && w.now >= w.failover:
		next := p
		for _, h := range slices.Backward(w.hosts) {
			if h != p && h.member.InSync && h.runs() && !w.flags["failovers-fail"] {
				next = h
			}
		}
		w.promote(next)
	case w.failover == 0 && !w.flags["manual-failover"] &&
		(p.member.Health.Declines || p.dead || p.failed):
		w.failover = w.now + time.Second
	}
	stay := 0
	for _, h := range w.hosts {
		if h.member.InSync && h.out.IsZero() {
			stay++
		}
	}
	for _, h := range w.hosts {
		if h.out.StandsIn && stay < 2 && !h.member.InSync {
			w.tell("%s is recalled", h.id)
			h.out, h.recalled = Absence{}, true
		}
		if !h.out.IsZero() {
			h.member.InSync = false
		} else if h.out.IsZero() && w.primary.reaches(h) && w.now-h.advanced < Period {
			h.member.InSync, h.recalled = true, false
		}
	}
	if stay < len(w.hosts) {
		w.short += Period
	}
}

func (w *world) promote(h *host) {
	w.tell("%s leads", h.id)
	if old := w.primary; old != h && w.failover > 0 && (old.dead || old.hangs || old.failed) {
		old.member.InSync, old.heard = false, -time.Hour
	}
	w.primary, w.failover, w.epoch, h.member.Health.Declines = h, 0, w.epoch+1, false
	for _, o := range w.hosts {
		o.queue, o.meter, o.advanced, o.broke = nil, &Meter{}, w.now, false
	}
}

func (w *world) signs(h *host) Signs {
	s := Signs{Now: w.time(), Clock: w.now, Hosted: !w.flags["bare"], MinInSync: 2,
		Options: Options{Patient: w.flags["KeepSlowReplicas"], SidelineFar: w.flags["SidelineFar"]},
		Lease:   time.Second, LagTimeout: 5 * time.Second, Serves: h == w.primary && w.serves(),
		Failed: h.failed, Full: h.full, HandOverFailed: w.handFails, HandedOver: w.handed,
		Group: cluster.Group{Epoch: w.epoch, Primary: w.primary.member.MemberID},
		View: cluster.View{Level: cluster.MaxLevel, Hosts: map[string]cluster.HostInfo{},
			Nodes: map[cluster.NodeID]cluster.NodeInfo{}}}
	if s.Leased, s.View.Placement.Paused = s.Serves, w.flags["paused"]; w.failover > 0 {
		s.Group.Transition.Kind = cluster.Failover
	}
	for _, o := range w.hosts {
		s.Group.Members, s.View.Hosts[string(o.id)] = append(s.Group.Members, o.member), o.info
		s.View.Nodes[o.id] = cluster.NodeInfo{Incarnation: o.process}
		m := Member{Member: o.member, Delay: o.delay}
		if m.Kind = cluster.DiskStore; s.Serves {
			m.Pace = o.meter.Read(s.Now)
		}
		if o == h && (o.hangs || s.Serves) || s.Serves && o.required() {
			m.Stall = w.now - o.advanced
		}
		if o == h {
			s.Self = m
			continue
		}
		if s.Serves {
			m.Link, m.Required, m.Recalled, m.Out = w.link(h, o), o.required(), o.recalled, o.out
			m.Gone, m.Connected, m.CaughtUp = w.isGone(o), w.connected(o), w.connected(o)
			m.Large, m.Broke, o.broke = w.isLarge(o), o.broke, false
		}
		s.Others = append(s.Others, m)
	}
	return s
}

func (w *world) look(h *host) {
	if !h.runs() {
		return
	}
	var v Verdict
	v, h.memory = judge(h.memory, w.signs(h), w.roles, w.members)
	if said := &h.member.Health; v.Trouble != said.Trouble || v.Declines != said.Declines {
		w.tell("%s says: %v%s", h.id, v.Trouble, map[bool]string{true: ", declines"}[v.Declines])
		said.Trouble, said.Declines = v.Trouble, v.Declines
	}
	for _, o := range w.hosts {
		if a, changes := v.Absences[o.member.MemberID]; changes {
			o.out, o.recalled = a, false
			state := memberStates[(&member{Member: Member{Out: a}}).state()]
			if a.Probation > 0 {
				state += fmt.Sprintf(" for %v: %v", a.Probation, a.Cause)
			}
			w.tell("%s is %s", o.id, state)
		}
		if v.HandOver == o.id {
			w.tell("%s hands over to %s: %v", h.id, o.id, v.Because)
			w.heir, w.handFails = o, false
		}
	}
	if v.Probe {
		w.write()
	}
}

func (w *world) host(name string) *host {
	for _, h := range w.hosts {
		if string(h.id) == name {
			return h
		}
	}
	return nil
}

// memberStates has the names by which the scripts know the states of a member.
var memberStates = map[state]string{in: "in", recalled: "recalled", sidelined: "sidelined",
	dropped: "dropped", far: "far", missing: "missing"}
