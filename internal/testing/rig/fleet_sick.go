package rig

import (
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/kvhost"
)

// The faults of this file have no end in the Schedule. They last until Cure.

// HarmDisk notes that the disk of a host is sick, and whether it is full. The caller gives it the
// fault, with the methods of kvtest.Hosts or with MakeReadOnly.
func (f *Fleet) HarmDisk(i int, full bool) {
	f.harm.sickDisk[i].Store(true)
	if full {
		f.harm.filled.Store(true)
	}
}

// HangForGood lets the disk of a host hang.
func (f *Fleet) HangForGood(i int) {
	f.harm.hungForGood[i].Store(true)
	f.HangDisk(i)
}

// MakeReadOnly lets each commit of a host's nodes fail, and each write of its voter.
func (f *Fleet) MakeReadOnly(i int) { f.harm.readOnly[i].Store(true) }

// Bury kills a host, and leaves it dead.
func (f *Fleet) Bury(i int) {
	f.ending(i)
	f.Kill(i)
}

// Cure heals the disk and the port of a host, and starts it if it is dead. A voter whose write has
// failed takes no part until its host is restarted, so Cure does that too.
func (f *Fleet) Cure(i int) {
	f.harm.port[i].Store(portOpen)
	f.harm.readOnly[i].Store(false)
	f.healDisk(i)
	if errors.Is(f.Host(i).Coordinator().Status().Err, consensus.ErrDisk) {
		f.Bury(i)
	}
	f.revive(i)
}

// protect puts the fault of MakeReadOnly before the hooks that a host's disk has.
func (f *Fleet) protect(i int, o *kvhost.Options) {
	before := func(next func() error) func() error {
		return func() error {
			if f.harm.readOnly[i].Load() {
				return fmt.Errorf("%w: read-only file system", ErrPlanned)
			}
			if next == nil {
				return nil
			}
			return next()
		}
	}
	set := private.Of(&o.Node)
	set.Disk.Commit, set.Voter.BeforeWrite = before(set.Disk.Commit), before(set.Voter.BeforeWrite)
}
