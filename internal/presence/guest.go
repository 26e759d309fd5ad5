package presence

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/hessonite/kv/internal/wait"
)

// guestPoll is how often a service checks whether the guests have left.
const guestPoll = 50 * time.Millisecond

// ErrStarting means that a service is opening the directory.
var ErrStarting = errors.New("a service is starting there")

// errHeld means that another process holds a lock that conflicts with the one that was asked for.
var errHeld = errors.New("the lock is held")

// EnterAsGuest makes a service that starts in dir wait until leave is called. Its only error is
// ErrStarting. Where a directory cannot be locked, it does nothing, and the store's own lock
// refuses the service.
func EnterAsGuest(dir string) (leave func(), _ error) {
	leave, err := lockPath(dir, shared)
	if errors.Is(err, errHeld) {
		return nil, ErrStarting
	}
	if err != nil {
		return func() {}, nil
	}
	return leave, nil
}

// AwaitGuests waits until dir has no guest, and keeps guests out until admit is called. It calls
// waiting before each pause. Its only error is that of ctx. It does not wait for another service.
func AwaitGuests(ctx context.Context, dir string, waiting func()) (admit func(), _ error) {
	for {
		admit, err := lockPath(dir, exclusive)
		if err == nil {
			return admit, nil
		}
		if !errors.Is(err, errHeld) { // the directory does not exist yet, or cannot be locked
			return func() {}, nil
		}
		unlock, err := lockPath(dir, shared)
		if err != nil { // the holder is another service
			return func() {}, nil
		}
		unlock()
		waiting()
		if err := wait.Sleep(ctx, guestPoll); err != nil {
			return nil, err
		}
	}
}

// CheckOwner returns an error unless a file of a stopped host belongs to this process's user.
// Another user, and above all root, would create files that the service cannot open afterwards.
func CheckOwner(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	owner, isKnown := ownerOf(info)
	if isKnown && owner != os.Geteuid() {
		return fmt.Errorf("%w: no host listens, and %s belongs to user %d; run this as that "+
			"user, or start the service first", os.ErrPermission, path, owner)
	}
	return nil
}

// lockPath locks an existing file or directory without waiting, until unlock is called.
func lockPath(path string, mode lockMode) (unlock func(), _ error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := tryLock(f, mode); err != nil {
		_ = f.Close() // it was only read
		return nil, err
	}
	return func() { release(f) }, nil
}

type lockMode int

const (
	shared lockMode = iota
	exclusive
)
