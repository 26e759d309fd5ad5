package isolation

import "github.com/hessonite/kv/internal/testing/check/explore"

// world says in which circumstances the calls run.
type world struct {
	absent    keys // at the start
	faults    faults
	maxFaults uint8
	// slowWrites lets others act after a write has passed the table, and before it is applied.
	// Only pages and linearizable Gets can tell, because other reads take the shard's lock.
	slowWrites bool
	early      bool // local runs may read what is not committed
}

// model yields the steps from one state at a time.
type model struct {
	world
	calls      []call
	defect     string
	pageStages []stage
	start      values
	allSucceed bool // in some history

	from  *state
	to    state
	yield func(*state, explore.Step)
	// The call whose steps are being yielded.
	index int
	call  *call
	run   *run // in from
}

// search visits all histories of some calls. defect is "", or the name of one to plant.
func search(w world, calls []call, defect string) explore.Result {
	m := &model{world: w, calls: calls, defect: defect}
	m.pageStages = m.stages()
	m.start.set(allKeys&^w.absent, initial)
	start := state{values: m.start}
	for i := range calls {
		m.call = &calls[i]
		m.nextRead(&start, &start.runs[i])
	}
	r := explore.Search(explore.Model[state]{Start: start, Next: m.next, Broken: m.broken})
	if r.Broken == "" && !m.allSucceed {
		r.Broken = "no history lets all calls succeed, so the model is too strict"
	}
	return r
}

func (m *model) planted(defect string) bool { return m.defect == defect }

// fork begins a step of the present call. The caller changes what it returns, and calls step. A
// call begins with its first step, because an earlier start would only allow more serial orders.
func (m *model) fork() (*state, *run) {
	m.to = *m.from
	r := &m.to.runs[m.index]
	if !r.begun {
		r.begun = true
		for i := range m.calls {
			if m.to.runs[i].phase == done {
				r.after |= 1 << i
			}
		}
	}
	return &m.to, r
}

func (m *model) step(what string) { m.yield(&m.to, explore.Step{Who: m.call.name, What: what}) }

// fail is the step in which the present run ends without effect.
func (m *model) fail(what string) {
	t, r := m.fork()
	t.end(r)
	m.step(what)
}

func (m *model) next(s *state, yield func(*state, explore.Step)) {
	m.from, m.yield = s, yield
	for i := range m.calls {
		m.index = i
		m.call = &m.calls[i]
		m.run = &s.runs[i]
		m.callSteps()
	}
	m.faultSteps()
}

func (m *model) callSteps() {
	switch m.run.phase {
	case reading:
		m.eachGroup(m.read)
	case waiting:
		m.readAfterWait()
	case paging:
		m.page()
	case checkingReads, checkingEarly:
		m.check()
	case writing:
		m.eachGroup(m.write)
		m.eachGroup(m.commitLast)
		m.abort()
	case committing, preparing:
		m.apply(m.fork())
		m.step("applies its entry")
	case checkingLate:
		m.check()
		m.abort()
	case resolving:
		m.eachGroup(m.resolve)
	case done:
		m.lateAbort()
	}
}

// eachGroup divides what is left of a round by the present groups. They act in any order.
func (m *model) eachGroup(serve func(g uint8, k keys)) {
	for g := range uint8(numGroups) {
		if k := m.run.todo & m.from.keysOf(g); k != 0 {
			serve(g, k)
		}
	}
}
