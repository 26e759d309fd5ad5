package deploymodel

import (
	"slices"
	"testing"
)

// cronStory is a set of programs, of which any may start at any time.
type cronStory struct {
	programs []Schedules
	hosts    int
}

// cronWorld is a queue with its processes, and what its users were told.
type cronWorld struct {
	*cronStory
	Queue
	processes
	// twinRan has the names of the renamed job whose due run is for a period in which the job has
	// run under its other name.
	twinRan Set
	// isBehind has the names whose due run is for an earlier period than the other name's.
	isBehind Set
	// overlapped says that both names have run in one claim, because both were declared. From then
	// on nothing tells them from two jobs.
	overlapped bool
	// isSettled says that OldName has run for a period that began while Unrelated was stored and
	// not held, and that Unrelated has not been held since. settles says that its due run will do
	// so.
	isSettled, settles bool
	// fault is the promise that the last step has broken.
	fault string
}

func (w cronWorld) steps(yield func(string, cronWorld)) {
	w.fault = ""
	for i, d := range w.programs {
		if w.hasRoom(w.hosts) {
			yield("start "+d.Name, w.afterStart(i))
		}
	}
	for i, p := range w.processes {
		d := w.programs[p.decl]
		w.ends(i, w.hosts, false, func(event string, rest processes) {
			next := w
			next.processes = rest
			yield(event+d.Name, next)
		})
		if p.state == alive && d.Works {
			yield("claim", w.afterClaim())
		}
	}
	yield("a period begins", w.afterPeriod())
}

func (w cronWorld) afterStart(i int) cronWorld {
	dead := w.Declare(w.programs[i])
	w.processes = w.started(w.hosts, i)
	isRenamed := w.Queue[NewName].Value != 0
	if dead != 0 && !isRenamed {
		w.fault = "no person"
		if dead.Has(OldName) && w.isSettled {
			w.fault = "no person after a restart"
		}
	}
	w.twinRan &^= dead
	w.isBehind &^= dead
	return w
}

func (w cronWorld) afterPeriod() cronWorld {
	for _, name := range []int{OldName, NewName} {
		other := w.Queue[OldName+NewName-name]
		if w.Queue[name].Run != Scheduled && other.Value != 0 && other.Run == Scheduled {
			w.isBehind |= 1 << name
		}
	}
	if w.Queue[OldName].Run == Scheduled {
		w.settles = w.Queue[Unrelated].Value != 0 && w.Queue[Unrelated].Run != Held
	}
	w.BeginPeriod()
	return w
}

func (w cronWorld) afterClaim() cronWorld {
	running := counted(w.processes, w.programs)
	values := w.Claim(running)
	for name, value := range values {
		declares := func(d Schedules) bool { return d.Values[name] != 0 }
		declaresValue := func(d Schedules) bool { return d.Values[name] == value }
		if value != 0 && !slices.ContainsFunc(running, declaresValue) {
			w.fault = "declared"
		}
		if w.Queue[name].Run != Scheduled && slices.ContainsFunc(running, declares) {
			w.fault = "not stuck"
		}
	}
	w.overlapped = w.overlapped || values[OldName] != 0 && values[NewName] != 0
	w.isSettled = w.isSettled || values[OldName] != 0 && w.settles
	if w.Queue[Unrelated].Run == Held {
		w.isSettled, w.settles = false, false
	}
	for _, name := range []int{OldName, NewName} {
		if values[name] != 0 {
			w.noteRun(name)
		}
	}
	return w
}

// noteRun notes that the renamed job has run under one of its names.
func (w *cronWorld) noteRun(name int) {
	if w.twinRan.Has(name) && !w.overlapped {
		w.fault = "once"
	}
	other := OldName + NewName - name
	isSamePeriod := !w.isBehind.Has(name) && !w.isBehind.Has(other)
	if w.Queue[other].Run != Scheduled && isSamePeriod {
		w.twinRan |= 1 << other
	}
	w.twinRan &^= 1 << name
	w.isBehind &^= 1 << name
}

func (w cronWorld) broken() []string {
	var all promises
	all.check(w.fault, w.fault != "")
	return all
}

func TestCron(t *testing.T) {
	world := func(hosts int, without ...string) cronWorld {
		programs := slices.DeleteFunc(CronPrograms(),
			func(d Schedules) bool { return slices.Contains(without, d.Name) })
		return cronWorld{cronStory: &cronStory{programs, hosts}}
	}
	expect(t, "a renaming with 3 hosts", world(3, "other role", "both roles"))
	// A schedule of another role that is new, or has just been resumed, looks like a new name.
	expect(t, "two roles with 3 hosts", world(3, "renamed"), "no person")
	if exploresAll() {
		expect(t, "all with 1 host", world(1), "no person")
		expect(t, "all with 3 hosts", world(3), "no person")
	}
}
