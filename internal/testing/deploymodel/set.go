package deploymodel

// Set has one bit for each of a table's migrations, or for each of a queue's schedules.
type Set uint8

// Has reports whether the set has the member i.
func (s Set) Has(i int) bool { return s>>i&1 != 0 }
