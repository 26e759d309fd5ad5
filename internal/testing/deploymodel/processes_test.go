package deploymodel

import "slices"

// process is a place in which a declaration can run.
type process struct {
	state uint8
	decl  uint8 // its index in the story
}

// The states of a process.
const (
	free   = iota
	alive  // It runs, and the others know that.
	dead   // It was killed, and the others still count it as running.
	cutOff // It writes, but the others no longer count it, or it has skipped Prepare.
)

// processes are kept sorted, with the free places last, because their order means nothing.
type processes [3]process

func (all processes) with(i int, p process) processes {
	all[i] = p
	slices.SortFunc(all[:], func(a, b process) int {
		return int(b.state)<<8 + int(b.decl) - int(a.state)<<8 - int(a.decl)
	})
	return all
}

// hasRoom reports whether another process can start on that many hosts.
func (all processes) hasRoom(hosts int) bool { return all[hosts-1].state == free }

func (all processes) started(hosts, decl int) processes {
	return all.with(hosts-1, process{alive, uint8(decl)})
}

// ends yields the ways in which process i can end. A lone host knows that the others have gone.
func (all processes) ends(i, hosts int, faults bool, yield func(string, processes)) {
	switch p := all[i]; {
	case p.state == alive && hosts > 1 && faults:
		yield("kill ", all.with(i, process{dead, p.decl}))
		yield("cut off ", all.with(i, process{cutOff, p.decl}))
	case p.state != free:
		yield("end ", all.with(i, process{}))
	}
}

func (p process) writes() bool { return p.state == alive || p.state == cutOff }

// counted returns the declarations of the processes that the others count as running.
func counted[D any](all processes, decls []D) []D {
	var running []D
	for _, p := range all {
		if p.state == alive || p.state == dead {
			running = append(running, decls[p.decl])
		}
	}
	return running
}
