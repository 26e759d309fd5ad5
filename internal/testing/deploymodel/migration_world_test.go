package deploymodel

// story is a set of programs, of which any may start at any time. The first four are the releases.
type story struct {
	kind           Kind
	decls          []Decl
	hosts, records int
	faults         bool // Processes are killed and cut off.
	repeatable     bool // The migrations of a split are Repeatable.
	unfences       bool // An operator lifts fences.
	rewinds        bool // An operator takes one backup, and restores it or rewinds a record to it.
	unattended     bool // No operator resolves markers.

	funcs []Func
}

// tableState is a table, with what its users were told.
type tableState struct {
	Table
	// truth is each record's last acknowledged value. For the bonus it is 1 if the bonus is owed.
	truth [2]uint8
	// newest is the highest release that has started, or 0 after an operator has lifted a fence.
	newest uint8
}

// tableWorld is a table with its processes.
type tableWorld struct {
	*story
	tableState
	processes
	hasBackup bool
	backup    tableState
}

func newTableWorld(s story) tableWorld {
	s.funcs = s.kind.Funcs(s.repeatable)
	return tableWorld{story: &s}
}

// save writes a value as the code of a release does. The value 0 changes another field.
func (w *tableWorld) save(d Decl, id int, value uint8) Verdict {
	v, truth := w.Records[id].Value, w.truth[id]
	switch {
	case !w.Records[id].Exists && d.Code == 1 && w.kind != Split:
		truth = 1
	case value == 0 || w.kind == Bonus || w.kind == Backfill && d.Code == 1:
	case w.kind == Backfill || d.Code == 1:
		v.Field, truth = value, value
	case d.Code == 2:
		v.Field, v.Copy, truth = value, value, value
	default:
		v.Copy, truth = value, value
	}
	verdict := w.Write(d, id, &v)
	if verdict == OK {
		w.truth[id] = truth
	}
	return verdict
}

// misreads reports whether a release reads another value than was acknowledged.
func (w *tableWorld) misreads(d Decl) bool {
	for id, record := range w.Records {
		got := record.Field
		switch {
		case !record.Exists, w.kind == Bonus && d.Code < 3, w.kind == Backfill && d.Code == 1:
			continue
		case w.kind == Bonus:
			got = min(record.Bonus, w.truth[id])
		case w.kind == Backfill && d.Code == 2:
			got = max(got, 1)
		case w.kind == Split && (d.Code == 3 || d.Code == 2 && w.Done(0)):
			got = record.Copy
		}
		if got != w.truth[id] {
			return true
		}
	}
	return false
}

func (w *tableWorld) paysTwice() bool { return w.Records[0].Bonus > 1 || w.Records[1].Bonus > 1 }

func (w tableWorld) steps(yield func(string, tableWorld)) {
	running := counted(w.processes, w.decls)
	if w.hasRoom(w.hosts) {
		w.starts(running, yield)
	}
	for i, p := range w.processes {
		d := w.decls[p.decl]
		w.ends(i, w.hosts, w.faults, func(event string, rest processes) {
			next := w
			next.processes = rest
			yield(event+d.Name, next)
		})
		if p.writes() {
			w.writes(d, yield)
		}
		if p.state == alive {
			w.migrates(d, running, yield)
		}
	}
	if w.unfences {
		w.liftsFences(running, yield)
	}
	if w.rewinds {
		w.usesBackup(yield)
	}
}

func (w tableWorld) starts(running []Decl, yield func(string, tableWorld)) {
	for i, d := range w.decls {
		next := w
		verdict, _ := next.Start(d, running)
		if verdict != OK {
			continue
		}
		next.processes = w.started(w.hosts, i)
		if i < 4 {
			next.newest = max(w.newest, uint8(i+1))
		}
		yield("start "+d.Name, next)
	}
}

func (w tableWorld) writes(d Decl, yield func(string, tableWorld)) {
	for id, record := range w.Records[:w.records] {
		for value, verb := range []string{" touches", " saves 1", " saves 2"} {
			next := w
			if (record.Exists || value > 0) && next.save(d, id, uint8(value)) == OK {
				yield(d.Name+verb, next)
			}
		}
		next := w
		if record.Exists && next.Write(d, id, nil) == OK {
			next.truth[id] = 0
			yield(d.Name+" deletes", next)
		}
	}
}

func (w tableWorld) migrates(d Decl, running []Decl, yield func(string, tableWorld)) {
	verdict, m := w.Work(d, w.funcs, running)
	if verdict == OK {
		yield(d.Name+" migrates", w)
	}
	if verdict == Ambiguous && !w.unattended {
		w.Resolve(m, w.kind == Split)
		yield("an operator resolves", w)
	}
}

func (w tableWorld) liftsFences(running []Decl, yield func(string, tableWorld)) {
	for m := range Migrations {
		if !w.Fenced.Has(m) {
			continue
		}
		next := w
		next.Unfence(m, running)
		next.newest = 0
		yield("unfence", next)
	}
}

func (w tableWorld) usesBackup(yield func(string, tableWorld)) {
	if !w.hasBackup {
		w.hasBackup, w.backup = true, w.tableState
		yield("back up", w)
		return
	}
	yield("restore", tableWorld{story: w.story, tableState: w.backup})
	if w.Rewind(0, w.backup.Table) {
		w.truth[0] = w.backup.truth[0]
		yield("rewind", w)
	}
}

// deploy starts a release alone, and lets its migrations end. It does only what messages say, and
// reports whether that ends with all data.
func (w *tableWorld) deploy(release, depth int) bool {
	d := w.decls[release-1]
	hasStarted := false
	for range 16 {
		var verdict Verdict
		var m int
		if hasStarted {
			verdict, m = w.Work(d, w.funcs, nil)
		} else {
			verdict, m = w.Start(d, nil)
			hasStarted = verdict == OK
		}
		switch {
		case hasStarted && w.misreads(d), w.paysTwice(), verdict == Fenced, depth > 3:
			return false
		case verdict == OK && m < 0:
			return true
		case verdict == NotDone && !w.deploy(m+2, depth+1): // That release declares the migration.
			return false
		case verdict == Ambiguous:
			w.Resolve(m, w.kind == Split)
		}
	}
	return false
}

// canServe reports whether a program can start beside the running ones, and write.
func (w tableWorld) canServe(d Decl, running []Decl) bool {
	verdict, _ := w.Start(d, running)
	return verdict == OK && w.save(d, 0, 1) == OK
}

func (w tableWorld) broken() []string {
	var all promises
	running := counted(w.processes, w.decls)
	all.check("once", w.paysTwice())
	for id, record := range w.Records {
		isKept := record.Field == w.truth[id] || record.Copy == w.truth[id]
		all.check("kept", w.kind == Split && !isKept)
	}
	for _, p := range w.processes {
		if p.state != alive {
			continue
		}
		d := w.decls[p.decl]
		all.check("read", w.misreads(d))
		all.check("restart", !w.canServe(d, running))
		if w.kind == Backfill || w.repeatable {
			next := w
			verdict, _ := next.Work(d, w.funcs, running)
			all.check("no person", verdict == Ambiguous)
		}
	}
	if !w.unfences {
		all.check("restart", w.newest > 0 && !w.canServe(w.decls[w.newest-1], running))
		all.check("rollback", w.newest > 1 && !w.canServe(w.decls[w.newest-2], running))
	}
	all.check("remedy", !w.deploy(4, 0))
	return all
}
