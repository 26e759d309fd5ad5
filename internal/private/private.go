package private

// Part holds a T. It has no exported member, so it adds nothing to the struct that embeds it.
type Part[T any] struct{ value T }

func (p *Part[T]) part() *T { return &p.value }

// Of returns the private part of a struct that embeds a Part.
func Of[T any](outer interface{ part() *T }) *T { return outer.part() }

// In returns the private part of outer, or the zero T if it has none.
func In[T any](outer any) (value T) {
	if o, ok := outer.(interface{ part() *T }); ok {
		return *o.part()
	}
	return value
}
