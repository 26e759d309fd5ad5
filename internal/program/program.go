package program

import "runtime/debug"

// Unnamed is the name of all programs that were built from a list of files, as by "go build
// main.go". They have no main package. The name of the executable would be no substitute, because
// it may contain a version, or be "main" for a service and for its tools.
const Unnamed = "command-line-arguments"

// Name returns the import path of the main package, or Unnamed.
func Name() string { return name }

var name = readName()

func readName() string {
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Path == "" {
		return Unnamed
	}
	return info.Path // the go command gives a list of files the path Unnamed
}
