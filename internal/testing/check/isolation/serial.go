package isolation

const notSerial = "no serial order explains this history"

// broken judges a history once all its calls have ended.
func (m *model) broken(s *state) string {
	succeeded := true
	for i := range m.calls {
		if s.runs[i].phase != done {
			return ""
		}
		succeeded = succeeded && s.runs[i].succeeded
	}
	m.allSucceed = m.allSucceed || succeeded
	if !m.serial(s, 0, m.start) {
		return notSerial
	}
	return ""
}

// serial reports whether the calls that are not yet placed can follow one by one, from the values
// v. Each must see what it saw, and follow those that had ended before it began. The last must
// leave the values of s.
func (m *model) serial(s *state, placed uint8, v values) bool {
	if placed == 1<<len(m.calls)-1 {
		return v == s.values
	}
	for i := range m.calls {
		r, seen, next := &s.runs[i], values{}, v
		seen.copyFrom(&v, r.saw)
		if placed&(1<<i) != 0 || r.after&^placed != 0 || seen != r.got {
			continue
		}
		if r.succeeded {
			m.calls[i].write(&next, allKeys, i)
		}
		if m.serial(s, placed|1<<i, next) {
			return true
		}
	}
	return false
}
