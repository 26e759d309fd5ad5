package main

import (
	"errors"
)

// figures are what one run of a lane measured: name, with its unit, and value.
type figures map[string]float64

// work is something that is measured: the same by each of its lanes. A lane is named for its store.
type work struct {
	name, title string
	lanes       []string
	targets     []target
}

// target is a ratio that is to be reached: the median of one figure of a lane beside the median of
// another, perhaps of another work. Without per, the limit is for the figure itself.
type target struct {
	text      string // what is compared
	of, per   ref
	limit     float64
	atMost    bool // the ratio shall be at most limit; otherwise at least
	onlyTells bool // the ratio is told; nothing is wanted of it
}

// beside compares a figure of two lanes of a work. A limit of 0 wants nothing of the ratio.
func beside(work, lane, other, figure string, limit float64) target {
	return target{text: lane + " beside " + other, limit: limit, onlyTells: limit == 0,
		of: ref{work, lane, figure}, per: ref{work, other, figure}}
}

// ref names a figure: of a lane of a work.
type ref struct{ work, lane, figure string }

// errAbsent says that this machine cannot do a work: the lane is left out.
var errAbsent = errors.New("not on this machine")
