package program

import (
	"os"
	"path/filepath"
	"runtime/debug"
)

// Name returns the import path of the main package. A program that was built from a list of files
// has none, and goes by the name of its executable.
func Name() string { return name }

var name = readName()

func readName() string {
	info, ok := debug.ReadBuildInfo()
	if ok && info.Path != "" && info.Path != "command-line-arguments" {
		return info.Path
	}
	path, _ := os.Executable() // on a system that cannot tell, all such programs share a name
	return filepath.Base(path)
}
