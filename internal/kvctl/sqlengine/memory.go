package sqlengine

import (
	"errors"
	"fmt"
)

// RecoverOutOfMemory turns the panic with which SQLite reports that its memory is used up into an
// error. A function that uses a Statement defers it. The library does not export the panic's value.
func RecoverOutOfMemory(err *error) {
	p := recover()
	if p == nil {
		return
	}
	if fmt.Sprint(p) != "sqlite3: out of memory" {
		panic(p)
	}
	*err = errors.New("the statement needs more than SQLite's 256 MB of memory; rows can spill to " +
		"the disk, but a single value, such as that of group_concat, cannot")
}
