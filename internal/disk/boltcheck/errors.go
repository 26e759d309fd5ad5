package boltcheck

import "errors"

// ErrDamaged means that a file is not as it was written.
var ErrDamaged = errors.New("damaged state")
