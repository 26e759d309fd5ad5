package isolation

const notSerial = "no serial order explains this history"

// broken judges a history once all its calls have ended.
func (m *model) broken(s *state) string {
	o := outcome{calls: m.calls, final: s.values}
	for i := range m.calls {
		if s.runs[i].phase != done {
			return ""
		}
		o.histories[i] = s.runs[i].history
	}
	m.allSucceed = m.allSucceed || o.allSucceeded()
	if !o.serial(0, m.start) {
		return notSerial
	}
	return ""
}

// outcome is what some calls have seen and left behind.
type outcome struct {
	calls     []call
	histories [maxCalls]history
	final     values
}

func (o *outcome) allSucceeded() bool {
	for i := range o.calls {
		if !o.histories[i].succeeded {
			return false
		}
	}
	return true
}

// serial reports whether the calls that are not yet placed can follow one by one, from the values
// v. Each must see what it saw, and follow those that had ended before it began. The last must
// leave the final values.
func (o *outcome) serial(placed uint8, v values) bool {
	if placed == 1<<len(o.calls)-1 {
		return v == o.final
	}
	for i := range o.calls {
		h := &o.histories[i]
		seen := values{}
		next := v
		seen.copyFrom(&v, h.saw)
		if placed&(1<<i) != 0 || h.after&^placed != 0 || seen != h.got {
			continue
		}
		if h.succeeded {
			o.calls[i].write(&next, allKeys, i)
		}
		if o.serial(placed|1<<i, next) {
			return true
		}
	}
	return false
}
