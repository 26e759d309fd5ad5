package jsonvalue

import (
	"runtime/debug"
	"strings"
)

// This file tells the program's own types, which its authors can tag, from those of its libraries.

// buildInfo is a variable so that a test can pose as another program.
var buildInfo = func() *debug.BuildInfo {
	info, found := debug.ReadBuildInfo()
	if !found {
		return new(debug.BuildInfo)
	}
	return info
}

func isOfMainModule(pkg string) bool { return isOfMain(buildInfo(), pkg) }

// isOfMain reports whether a package belongs to the main module of a build. If the build names no
// module, only its main package does.
func isOfMain(build *debug.BuildInfo, pkg string) bool {
	pkg = strings.TrimSuffix(pkg, "_test")
	if pkg == "main" || pkg == "command-line-arguments" {
		return true
	}
	if !isInModule(pkg, build.Main.Path) {
		return false
	}
	for _, dep := range build.Deps {
		isNested := len(dep.Path) > len(build.Main.Path)
		if isNested && isInModule(pkg, dep.Path) {
			return false
		}
	}
	return true
}

func isInModule(pkg, module string) bool {
	return module != "" && (pkg == module || strings.HasPrefix(pkg, module+"/"))
}
