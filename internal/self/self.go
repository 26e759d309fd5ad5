// Package self names the running program, so that tables and queues can tell its releases from
// other programs that share them.
package self

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
)

// Program returns the import path of the main package. A program that was built from a list of files
// has none, and goes by the name of its executable.
func Program() string { return program() }

var program = sync.OnceValue(func() string {
	info, ok := debug.ReadBuildInfo()
	if ok && info.Path != "" && info.Path != "command-line-arguments" {
		return info.Path
	}
	path, _ := os.Executable() // without it, all such programs count as one
	return filepath.Base(path)
})
