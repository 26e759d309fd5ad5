package deploy

import (
	"crypto/rand"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/table/format"
)

// This file tells builds apart. A build is one executable. Within one process, as in a test that
// plays several releases, each declaration of a table is one. A build is new until a start of it
// has been accepted, and only a new one is refused for its functions. So a rollback always starts.

// maxBuilds is how many builds a table remembers. It forgets the one that has started longest ago.
const maxBuilds = 64

// thisProcess tells a restart of an executable from a second declaration within one process.
var thisProcess = rand.Text()

// thisExecutable returns a hash of the executable. A version or a commit would not do: it may be
// missing, and stays the same if flags or replaced modules change a function.
func thisExecutable() string {
	path, _ := os.Executable() // by now, a deployment may have put another file there
	for _, path := range []string{"/proc/self/exe", path} {
		sum, err := hashFile(path)
		if err == nil {
			return sum
		}
	}
	info, _ := debug.ReadBuildInfo()
	return format.HashOf(info.String())
}

// hashFile joins two checksums that processors compute at the speed of memory. The first Prepare
// waits for it, and SHA-256 would take a tenth of a second for a large program.
func hashFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	ieee := crc32.NewIEEE()
	castagnoli := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	if _, err := io.Copy(io.MultiWriter(ieee, castagnoli), f); err != nil {
		return "", err
	}
	return fmt.Sprintf("%08x%08x", ieee.Sum32(), castagnoli.Sum32()), nil
}

// declarationName stands for this declaration of the table in this process.
func (s *startup) declarationName() string {
	return fmt.Sprint(UpkeepOf(s.n).process(), "/", s.Instance)
}

// buildName returns the hash of the executable. It adds a number if another declaration in this
// process was the first to start with that hash.
func (s *startup) buildName(a format.Accepted) string {
	u := UpkeepOf(s.n)
	first := a.Find(u.executable())
	isOfThisProcess := first != nil && strings.HasPrefix(first.Process, u.process())
	if isOfThisProcess && first.Process != s.declarationName() {
		return fmt.Sprint(u.executable(), "/", s.Instance)
	}
	return u.executable()
}

// findIn returns the build if a start of it was accepted, and nil if it is new.
func (s *startup) findIn(a format.Accepted) *format.Executable {
	return a.Find(s.entry.Executable)
}

// acceptBuild makes the build the last of those that have started.
func (s *startup) acceptBuild(a *format.Accepted, now time.Time) {
	own := format.Executable{Hash: s.entry.Executable, Process: s.declarationName(), At: now}
	if known := s.findIn(*a); known != nil {
		own = *known
	}
	others := slices.DeleteFunc(a.Executables,
		func(e format.Executable) bool { return e.Hash == own.Hash })
	forgotten := max(0, len(others)+1-maxBuilds)
	a.Executables = append(others[forgotten:], own)
}
