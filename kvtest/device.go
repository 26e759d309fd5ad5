package kvtest

import (
	"errors"
	"sync"
	"time"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/kvhost"
)

// device is the disk of a host. The files are real. The device stands before each write, at places
// where the writer holds no mutex: virtual time stands still while a goroutine waits for one.
type device struct {
	mu      sync.Mutex
	state   diskState
	changed chan struct{} // closed at the next change; nil if nobody waits
}

// diskState is what is wrong with a disk, and with the process that uses it.
type diskState struct {
	delay      time.Duration
	hung, full bool
	free       int64 // if it is full

	frozen, dead bool // the process is being killed, or was
}

var errDead = errors.New("the host was killed")

func (d *device) change(alter func(*diskState)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	alter(&d.state)
	if d.changed != nil {
		close(d.changed)
		d.changed = nil
	}
}

// look returns the state, and a channel that is closed when that changes.
func (d *device) look() (diskState, <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.changed == nil {
		d.changed = make(chan struct{})
	}
	return d.state, d.changed
}

func (d *device) hangs() bool {
	s, _ := d.look()
	return s.hung
}

func (d *device) isSick() bool {
	s, _ := d.look()
	return s.hung || s.full || s.delay > 0
}

// freeze holds the writes of the present process, and unmount makes them fail.
func (d *device) freeze()  { d.change(func(s *diskState) { s.frozen = true }) }
func (d *device) unmount() { d.change(func(s *diskState) { s.dead = true }) }

// mount puts the device below a host that is about to be opened. Hooks that are set already stay.
func (d *device) mount(o *kvhost.Options) {
	d.change(func(s *diskState) { s.frozen, s.dead = false, false })
	set := private.Of(&o.Node)
	set.Disk.Commit = d.after(set.Disk.Commit)
	set.Voter.BeforeWrite = d.after(set.Voter.BeforeWrite)
	free, dir := set.Disk.Free, o.Dir
	set.Disk.Free = func() (int64, error) {
		if s, _ := d.look(); s.full {
			return s.free, nil
		} else if free != nil {
			return free()
		}
		return datadir.FreeBytes(dir)
	}
	// A flush proves nothing where a crash is a copy of the directory, and it takes real time.
	set.Disk.FS = unflushed{}
	set.Voter.FS = unflushed{}
	set.Voter.NoFlush = true
}

// after returns a hook that calls first, if there is one, and then waits for the disk.
func (d *device) after(first func() error) func() error {
	return func() error {
		if first != nil {
			if err := first(); err != nil {
				return err
			}
		}
		return d.await()
	}
}

// await returns when the disk takes a write.
func (d *device) await() error {
	for began := time.Now(); ; {
		var done <-chan time.Time
		s, changed := d.look()
		switch left := s.delay - time.Since(began); {
		case s.dead:
			return errDead
		case s.hung || s.frozen:
		case left <= 0:
			return nil
		default:
			done = time.After(left)
		}
		select {
		case <-done:
		case <-changed:
		}
	}
}

type unflushed struct{ disk.OS }

func (unflushed) Sync(string) error { return nil }

func (u unflushed) OpenFile(path string, flag int) (disk.File, error) {
	f, err := u.OS.OpenFile(path, flag)
	if err != nil {
		return nil, err
	}
	return unflushedFile{f}, nil
}

type unflushedFile struct{ disk.File }

func (unflushedFile) Sync() error { return nil }
