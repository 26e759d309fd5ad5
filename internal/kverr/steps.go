package kverr

import (
	"errors"
	"fmt"
)

// ErrAfterSteps marks the error of a call that works in steps, and has done some. It is not
// ErrUnconfirmed, because such a call may be repeated.
var ErrAfterSteps = errors.New("a part of the work is done")

// AfterSteps adds that mark to an error, unless the error is nil.
func AfterSteps(err error) error {
	if err == nil || errors.Is(err, ErrAfterSteps) {
		return err
	}
	return fmt.Errorf("%w (%w)", err, ErrAfterSteps)
}

// AfterCount is AfterSteps for a call that has done nothing if its count is 0.
func AfterCount(count int, err error) error {
	if count == 0 {
		return err
	}
	return AfterSteps(err)
}
