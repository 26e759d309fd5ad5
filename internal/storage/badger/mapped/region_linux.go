package mapped

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Region is where Badger has mapped a file. The methods of the zero Region do nothing.
//
// Badger does not tell these addresses, and package unix takes only slices. So they come from the
// kernel, and go back to it as numbers. No memory is read or written through them.
type Region struct{ start, end uintptr }

// Logs returns the regions of the logs in a directory, by the names of their files.
func Logs(dir string) map[string]Region {
	regions := map[string]Region{}
	dir, _ = filepath.EvalSymlinks(dir)
	maps, _ := os.ReadFile("/proc/self/maps") // without it there is no advice
	for line := range strings.Lines(string(maps)) {
		_, name, ok := strings.Cut(strings.TrimSuffix(line, "\n"), " "+dir+"/")
		if !ok || strings.HasSuffix(name, ".sst") {
			continue
		}
		var r Region
		if _, err := fmt.Sscanf(line, "%x-%x rw-s 00000000", &r.start, &r.end); err == nil {
			regions[name] = r
		}
	}
	return regions
}

// ReadAtRandom keeps the kernel from reading ahead.
func (r Region) ReadAtRandom() { _ = advise(r.start, r.end, unix.MADV_RANDOM) }

// PrepareWrite makes the pages between two offsets writable, as a write to them would. It returns
// an error where that write would get SIGBUS. Before Linux 5.14 it does nothing.
func (r Region) PrepareWrite(from, to int64) error {
	from -= from % int64(os.Getpagesize())
	end := min(r.start+uintptr(to), r.end)
	if advise(r.start+uintptr(from), end, unix.MADV_POPULATE_WRITE) == unix.EFAULT {
		return unix.EIO
	}
	return nil
}

func advise(start, end, advice uintptr) (errno unix.Errno) {
	if start < end {
		_, _, errno = unix.Syscall(unix.SYS_MADVISE, start, end-start, advice)
	}
	return errno
}
