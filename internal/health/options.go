package health

// Options are what the user of a host has chosen. Nodes without a host have the zero value.
type Options struct {
	// Patient turns sidelining off: writers wait for a replica until it has made no progress for
	// LagTimeout.
	Patient bool
	// SidelineFar also sidelines a replica that has always been much farther away than the others.
	SidelineFar bool
}
