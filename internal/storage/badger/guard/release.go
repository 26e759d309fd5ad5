package guard

import (
	"runtime/debug"

	"github.com/hashicorp/go-hclog"
)

// The guards match the texts that this release logs. Even a patch may change those.
const (
	badgerModule  = "github.com/dgraph-io/badger/v4"
	badgerRelease = "v4.9.6"
)

// WarnOfOtherBadger logs a warning if the program was built with a Badger that the guards were not
// tested with.
func WarnOfOtherBadger(log hclog.Logger) {
	if info, ok := debug.ReadBuildInfo(); ok && hasOtherBadger(info) {
		log.Warn("this program has another Badger than the tested one: some faults of the disk "+
			"may go unnoticed", "tested", badgerModule+" "+badgerRelease)
	}
}

func hasOtherBadger(info *debug.BuildInfo) bool {
	for _, dep := range info.Deps {
		if dep.Path == badgerModule {
			return dep.Replace != nil || dep.Version != badgerRelease
		}
	}
	return false // a test's binary may not name its modules
}
