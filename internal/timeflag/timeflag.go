package timeflag

import (
	"errors"
	"flag"
	"fmt"
	"time"
)

// Var is like FlagSet.DurationVar. Put a word of usage in backquotes, to name the value in help.
func Var(f *flag.FlagSet, p *time.Duration, name string, initial time.Duration, usage string) {
	*p = initial
	f.Var((*value)(p), name, usage)
}

type value time.Duration

func (v *value) String() string { return time.Duration(*v).String() }

// Set guesses no unit: tools differ in whether a bare number is seconds or milliseconds.
func (v *value) Set(text string) error {
	d, err := time.ParseDuration(text)
	if err == nil {
		*v = value(d)
		return nil
	}
	if _, err := time.ParseDuration(text + "s"); err == nil {
		return fmt.Errorf("it needs a unit, such as %[1]ss or %[1]sm", text)
	}
	return errors.New("write a number with the unit ms, s, m or h, such as 90s")
}
