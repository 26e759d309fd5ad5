package datadir

import (
	"os"
	"strings"
)

// bootID returns an ID that changes whenever the machine starts. While it is the same, everything
// that a process left to the operating system is still there. It is "" if the system has no such
// ID.
func bootID(o *Options) string {
	if o.BootID != nil {
		return o.BootID()
	}
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}
