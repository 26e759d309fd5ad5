package isolation

import "slices"

// stage is one thing that a primary does for a page of a scan.
type stage uint8

const (
	enterRange   stage = iota // the rest of the range, so that writes note their hits
	takeLocks                 // each shard's once, for the writes that passed the table before
	awaitIntents              // their resolves will not note a hit
	readIndex
	trim
)

func (m *model) stages() []stage {
	switch {
	case m.planted("a range is entered after the read"):
		return []stage{takeLocks, awaitIntents, readIndex, enterRange, trim}
	case m.planted("a page does not take the locks"):
		return []stage{enterRange, awaitIntents, readIndex, trim}
	case m.planted("a page looks for intents before it takes the locks"):
		return []stage{enterRange, awaitIntents, takeLocks, readIndex, trim}
	}
	return []stage{enterRange, takeLocks, awaitIntents, readIndex, trim}
}

func (m *model) beginPage(g uint8, k keys) {
	_, r := m.fork()
	if m.planted("a page ignores slots that have left") {
		k |= r.todo & beforeSplit[g]
	}
	r.phase, r.request = paging, request{group: g, keys: k, token: r.open(g).token}
	if m.pageStages[0] == enterRange { // in the same step, to save states
		r.request.entered, r.request.stage = true, 1
	}
	m.step("begins a page")
}

func (m *model) page() {
	if q := m.run.request; !m.intact(q.group, q.token) &&
		!(q.hit != 0 && m.planted("reading a page again forgives earlier hits")) {
		m.fail("is broken during a page")
		return
	}
	t, r := m.fork()
	q := &r.request
	q.stage++
	switch m.pageStages[q.stage-1] {
	case enterRange:
		q.entered = true
		m.step("enters its range")
	case takeLocks:
		if t.locked()&q.keys == 0 {
			m.step("takes the locks")
		}
	case awaitIntents:
		if m.planted("a page passes an intent on an absent key") {
			t.intents &= t.values.present()
		}
		if t.intents&q.keys == 0 {
			t.intents = m.from.intents
			m.step("finds no intent")
		}
	case readIndex:
		m.readIndex(t, r)
	case trim:
		m.trim(t, r)
	}
}

// readIndex reads one item. If more follow, the page covers the range only up to that.
func (m *model) readIndex(t *state, r *run) {
	q := &r.request
	here := q.keys & t.keysOf(q.group)
	found := here & t.values.present()
	q.covered = q.keys
	if found != found.first() {
		q.covered &= found.first()<<1 - 1
	}
	r.got.copyFrom(&t.values, q.covered&here)
	m.step("reads a page")
}

// trim leaves the covered range in the table. A hit beyond that does not matter.
func (m *model) trim(t *state, r *run) {
	q := r.request
	if q.hit&q.covered != 0 && !m.planted("a hit during a page is dropped") {
		m.readAgain(r)
		m.fail("was hit too often during a page")
		return
	}
	stays, found := q.covered, q.covered&r.got.present()
	switch {
	case m.planted("only the keys that a page found stay in the table"):
		stays = found
	case m.planted("the last page is trimmed too") && found != 0:
		stays &= found<<1 - 1
	}
	r.table[q.group].keys |= stays
	r.notes[q.token].ranged |= q.covered
	m.answered(t, r, q.covered)
	m.step("trims its range, and answers")
}

// readAgain forgets the hit, and repeats all that follows the entry of the range. The write that
// has hit may still hold its lock, and may be a prepare.
func (m *model) readAgain(r *run) {
	q := &r.request
	r.got.set(q.covered, absent)
	q.hit = 0
	q.covered = 0
	q.stage = uint8(slices.Index(m.pageStages, enterRange) + 1)
	switch {
	case m.planted("a page is read again without the locks"):
		q.stage = uint8(slices.Index(m.pageStages, awaitIntents))
	case m.planted("a page is read again without a wait for intents") && m.from.locked() == 0:
		q.stage = uint8(slices.Index(m.pageStages, readIndex))
	case m.planted("reading a page again forgives earlier hits"):
		r.table[q.group].broken = false
	}
	m.step("was hit, and reads the page again")
}
