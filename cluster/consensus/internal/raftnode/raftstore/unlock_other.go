//go:build !unix || aix || solaris

package raftstore

import "os"

// unlock does nothing: on these systems the lock ends when the file is closed.
func unlock(*os.File) {}
