package badger

import (
	"errors"
)

var errFaulty = errors.New("a fault of the disk")
