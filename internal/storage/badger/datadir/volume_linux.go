package datadir

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// volumeID returns an ID that changes whenever the kernel loads the file system of a path anew. A
// file system that had failed has then lost what was not flushed, as after a loss of power. The ID
// is "" if it is not known.
//
// It is the inode of the file system's folder in /sys/fs. The ID of the mount would not do: it
// changes when a container restarts, and may come back after a remount.
func volumeID(path string) string {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return ""
	}
	dev := uint64(st.Dev)
	device, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(dev), unix.Minor(dev)))
	if err != nil {
		return ""
	}
	for _, kind := range []string{"ext4", "xfs", "f2fs"} {
		if unix.Stat(filepath.Join("/sys/fs", kind, filepath.Base(device)), &st) == nil {
			return fmt.Sprint(kind, " ", st.Ino)
		}
	}
	return ""
}
