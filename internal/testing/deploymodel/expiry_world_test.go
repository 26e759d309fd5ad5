package deploymodel

import "slices"

// oldest limits the age of a record. All times but Never are below it.
const oldest = 8

// retention is a set of programs. The first is the table's first, and then any may start.
type retention struct {
	policies []Policy
	hosts    int
}

// expiryWorld is a table with its processes, and what its users were told.
type expiryWorld struct {
	*retention
	Expiring
	processes
	// released has a bit for each release that has run here.
	released uint8
	// given is the longest time that a writer gave the record's present value.
	given uint8
	// givenBy is the lowest version of such a writer, plus one. It is 0 if Expires came after it.
	givenBy uint8
	// raised is the half days since a higher version than that first ran, plus one.
	raised uint8
	// granted says that a release has run which has ended the record's expiry on purpose.
	granted bool
	// fault is the promise that the last step has broken.
	fault string
}

func newExpiryWorld(policies []Policy, hosts int) expiryWorld {
	w := expiryWorld{retention: &retention{policies, hosts}}
	w.start(0)
	return w
}

// means returns the time that the authors of a program want.
func (p Policy) means() uint8 { return p.Expiry(Token{HasNewField: true}) }

// grants reports whether a program has ended the expiry on purpose.
func (p Policy) grants() bool { return p.Keep == Never || p.Keep == 0 && p.Version > 0 }

func (w *expiryWorld) start(i int) bool {
	p := w.policies[i]
	if !w.hasRoom(w.hosts) || !w.Start(p) {
		return false
	}
	w.processes = w.started(w.hosts, i)
	if !p.Tool && !w.OnlyReads(p) {
		w.released |= 1 << i
	}
	return true
}

// versionOf is for givenBy. An Expires that was added to an empty table counts as a raise.
func (w *expiryWorld) versionOf(p Policy) uint8 {
	if p.Keep == 0 && w.hasHad(p.Rank()+1) {
		return p.Version
	}
	return p.Version + 1
}

// gave notes that a process has given the stored record its time.
func (w *expiryWorld) gave(p Policy) {
	w.given = max(w.given, p.means())
	w.givenBy = min(w.givenBy, w.versionOf(p))
}

func (w *expiryWorld) pass(p Policy, running []Policy) {
	before := w.Expiry
	w.Work(p, running)
	if w.Expiry > before {
		w.gave(p)
	}
	w.noteIntent()
}

func (w *expiryWorld) living() []Policy {
	var all []Policy
	for _, p := range w.processes {
		if p.state == alive {
			all = append(all, w.policies[p.decl])
		}
	}
	return all
}

// noteIntent keeps track of what the running programs have meant for the record.
func (w *expiryWorld) noteIntent() {
	if !w.Exists {
		return
	}
	for _, p := range w.living() {
		if p.Version+1 > w.givenBy && p.Keep > 0 {
			w.raised = max(w.raised, 1)
		}
		w.granted = w.granted || p.grants()
	}
}

// halfDay lets dead processes time out, the passes end, and the time go on.
func (w *expiryWorld) halfDay() {
	for i := len(w.processes) - 1; i >= 0; i-- {
		for w.processes[i].state == dead || w.processes[i].state == cutOff {
			w.processes = w.with(i, process{})
		}
	}
	living := w.living()
	for _, p := range living {
		w.pass(p, living)
	}
	if !w.Exists {
		return
	}
	w.Age = min(w.Age+1, oldest-Grace+1)
	if w.raised > 0 {
		w.raised = min(w.raised+1, Grace+1)
	}
	switch {
	case w.Age >= w.Expiry:
		w.expire(living)
	case w.Expiry != Never && w.Age > oldest-Grace: // The age has stopped, so the expiry moves.
		w.Expiry--
	}
}

// expire removes the record, and notes a promise that this breaks.
func (w *expiryWorld) expire(living []Policy) {
	services := slices.DeleteFunc(living, func(p Policy) bool {
		return p.Keep == 0 && w.released>>slices.Index(w.policies, p)&1 == 0
	})
	isMeant := slices.ContainsFunc(services, func(p Policy) bool { return p.means() <= w.Age })
	if w.Age < w.given && w.raised <= Grace {
		w.fault = "grace"
	} else if len(services) > 0 && !isMeant {
		w.fault = "saved" // All running programs want to keep the record.
	}
	w.Token = Token{}
	w.given, w.givenBy, w.raised, w.granted = 0, 0, 0, false
}

func (w expiryWorld) steps(yield func(string, expiryWorld)) {
	w.fault = ""
	step := func(event string, next expiryWorld) {
		next.noteIntent()
		yield(event, next)
	}
	for i, p := range w.policies {
		next := w
		if next.start(i) {
			step("start "+p.Name, next)
		}
	}
	for i, place := range w.processes {
		p := w.policies[place.decl]
		w.ends(i, w.hosts, true, func(event string, rest processes) {
			next := w
			next.processes = rest
			step(event+p.Name, next)
		})
		if place.writes() {
			w.renews(p, step)
			w.touches(p, step)
		}
		if place.state == alive {
			w.passes(p, step)
		}
	}
	w.halfDay()
	step("12 hours", w)
}

func (w expiryWorld) renews(p Policy, yield func(string, expiryWorld)) {
	if !w.Write(p, true) {
		return
	}
	w.given, w.givenBy, w.raised, w.granted = p.means(), w.versionOf(p), 0, p.grants()
	yield(p.Name+" writes", w)
}

func (w expiryWorld) touches(p Policy, yield func(string, expiryWorld)) {
	givesTime := p.Expiry(w.Token) >= w.Expiry
	if !w.Exists || !w.Write(p, false) {
		return
	}
	if givesTime {
		w.gave(p)
	}
	// What a faulty function writes itself is beyond any rule.
	w.granted = w.granted || p.grants() || p.NewField && !w.HasNewField
	yield(p.Name+" touches", w)
}

func (w expiryWorld) passes(p Policy, yield func(string, expiryWorld)) {
	before := w.Expiry
	w.pass(p, counted(w.processes, w.policies))
	newerRuns := slices.ContainsFunc(w.living(),
		func(other Policy) bool { return other.Version > p.Version && !other.Tool })
	if w.Expiry > before && newerRuns {
		w.fault = "undisturbed" // A stale program undoes what the running service wants.
	}
	yield(p.Name+" passes", w)
}

// outlives reports whether the record stays although a service runs. Unless tool is negative, that
// program runs alone each night.
func (w expiryWorld) outlives(service, tool int) bool {
	for range oldest + Grace {
		w.processes = processes{}
		if tool >= 0 && w.start(tool) {
			w.Work(w.policies[tool], nil)
		}
		w.processes = processes{}
		w.start(service)
		w.halfDay()
	}
	return w.Exists
}

// canServe reports whether a program can start, and write.
func (w expiryWorld) canServe(p Policy) bool { return w.Start(p) && w.Write(p, true) }

func (w expiryWorld) broken() []string {
	var all promises
	all.check(w.fault, w.fault != "")
	for i, p := range w.policies {
		if w.released>>i&1 == 0 {
			next := w
			isRefused := !next.Start(p)
			p.Version = 3
			all.check("remedy", isRefused && !w.canServe(p))
			continue
		}
		all.check("restart or rollback", !w.canServe(p))
		if !w.Exists || w.granted || p.Keep == 0 || p.Keep == Never || p.NewField {
			continue
		}
		all.check("expires", w.outlives(i, -1))
		for j, tool := range w.policies {
			all.check("expires despite a nightly tool", tool.Tool && w.outlives(i, j))
		}
	}
	return all
}
