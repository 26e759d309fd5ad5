// Package archivetest checks that an implementation of kvarchive.Store keeps its promises.
package archivetest
