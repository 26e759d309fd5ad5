package additions

var callNames = [calls]string{"first call", "second call", "third call"}

func (m *model) callSteps(i int) {
	s, who := m.from, callNames[i]
	switch c := s.calls[i]; c.phase {
	case idle:
		if i > 0 && s.calls[i-1].phase == idle { // the calls are alike
			return
		}
		for kind := range 4 {
			m.step(who, "begins", func(t *state) {
				t.calls[i] = call{phase: asking, direct: kind&1 != 0, expires: kind&2 != 0,
					young: s.read == waiting, after: s.committed}
			})
		}
	case asking:
		m.admit(i)
	case prepared:
		m.step(who, "aborts", func(t *state) { t.calls[i] = call{phase: ended} })
		m.step(who, "is decided", func(t *state) {
			t.calls[i].phase = decided
			t.committed |= 1 << i
		})
	case decided:
		m.step(who, "is resolved", func(t *state) { t.resolve(i) })
	}
}

// commutes reports whether an addition may go ahead beside prepared ones.
func (m *model) commutes(c call) bool {
	switch s := m.from; {
	case s.value == absent:
		return !c.expires || m.planted("an addition that makes an expiring key commutes")
	case s.value == text:
		return m.planted("an addition to text commutes")
	case s.expiry == over && !m.planted("an addition to an expired entry commutes"):
		return false
	default:
		return s.value < small || m.planted("an addition near the limit commutes")
	}
}

// admit prepares or commits a call, unless it has to wait.
func (m *model) admit(i int) {
	s := m.from
	c := m.from.calls[i]
	who := callNames[i]
	shares := m.commutes(c)
	some, alone := s.intents()
	switch {
	case alone, some && !shares:
		return
	case shares && s.read == steady && !m.planted("a read holds off no addition"):
		return
	case shares && !c.direct && c.young && s.read == waiting && !m.planted("a read does not queue"):
		return
	case !shares && s.expiry != over && (s.value == text || s.value == largest):
		m.step(who, "is refused", func(t *state) { t.calls[i] = call{phase: ended} })
		return
	}
	m.step(who, "is admitted", func(t *state) {
		if t.expiry == over {
			t.expire()
		}
		c := &t.calls[i]
		c.phase = prepared
		c.alone = !shares
		c.entry = t.entry
		c.expiry = min(t.expiry, later)
		if t.value == absent && c.expires {
			c.expiry = later
		}
		switch {
		case c.direct:
			t.committed |= 1 << i
			t.resolve(i)
		case shares && c.young && t.read == waiting:
			t.broken = starved
		case shares:
			t.came = t.read != unread && t.read != answered
		}
	})
}

func (s *state) resolve(i int) {
	c := s.calls[i]
	if s.value == absent {
		s.value = 0
		if c.expires {
			s.expiry = later
		}
	}
	switch {
	case s.value == text || s.value == largest:
		s.broken = cannotApply
	case c.entry != s.entry || c.expiry != min(s.expiry, later):
		s.broken = otherEntry
	}
	s.value++
	s.applied |= 1 << i
	s.calls[i] = call{phase: ended, after: c.after}
}
