package presence

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/hessonite/kv/internal/localsock"
)

// AttachedName begins the node ID of each attached process. A hyphen and random letters follow.
const AttachedName = "attached"

const (
	lockSuffix = ".lock"
	// announceAttempts bounds how often Announce loses a race with the removal of stale files.
	announceAttempts = 100
)

// IsAttachedID reports whether a node ID has the form that attached processes use.
func IsAttachedID(id string) bool {
	return strings.HasPrefix(id, AttachedName+"-") && !strings.ContainsAny(id, `/\`)
}

func lockFile(dir, id string) string { return filepath.Join(dir, localsock.Folder, id+lockSuffix) }

// Announce makes IsRunning true for an ID, until withdraw is called or the process ends. Its error
// matches fs.ErrNotExist if the host has stopped, and has removed the folder of its sockets.
func Announce(dir, id string) (withdraw func(), err error) {
	removeStale(dir)
	path := lockFile(dir, id)
	for range announceAttempts {
		withdraw, err = createLocked(path)
		if !errors.Is(err, errHeld) {
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("announce this process to the host: %w", err)
	}
	return withdraw, nil
}

// createLocked creates a file and locks it. It returns errHeld if IsRunning has taken the file for
// a stale one between the two steps.
func createLocked(path string) (remove func(), _ error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	remove = func() {
		_ = os.Remove(path) // a file that stays is unlocked, and so stale
		release(f)
	}
	// The host must be able to open a file of root, whatever its umask. The folder keeps others out.
	err = errors.Join(f.Chmod(0o644), tryLock(f, exclusive))
	if err != nil {
		remove()
		return nil, err
	}
	if _, err := os.Lstat(path); err != nil {
		remove()
		return nil, errHeld
	}
	return remove, nil
}

// IsRunning reports whether the attached process with an ID may still run. It removes the file of
// one that has ended. If it cannot tell, it returns true.
func IsRunning(dir, id string) bool {
	path := lockFile(dir, id)
	unlock, err := lockPath(path, shared)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	defer unlock()
	_ = os.Remove(path) // the next call tries again
	return false
}

// removeStale removes the files of attached processes that have ended without closing their host.
func removeStale(dir string) {
	files, _ := os.ReadDir(filepath.Join(dir, localsock.Folder)) // Announce reports a fault
	for _, f := range files {
		id, isLock := strings.CutSuffix(f.Name(), lockSuffix)
		if isLock && IsAttachedID(id) {
			IsRunning(dir, id)
		}
	}
}
