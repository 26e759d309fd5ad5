package kvhost

import (
	"cmp"
	"time"
)

// Recommended returns o with a RaiseLevelAfter of an hour, unless o has one or has no Dir. An
// upgrade then becomes final by itself, which ends the way back to the last release. A negative
// RaiseLevelAfter stays, and leaves that step to an operator. [Start] calls Recommended.
func Recommended(o Options) Options {
	if o.Dir != "" {
		o.RaiseLevelAfter = cmp.Or(o.RaiseLevelAfter, time.Hour)
	}
	return o
}
