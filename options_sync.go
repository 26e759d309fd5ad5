package kv

import (
	"time"

	"github.com/hessonite/kv/internal/storage/badger"
)

// SyncPolicy says when a node flushes its data to the disk (fsync), and so what an acknowledged
// write survives there. It applies to nodes with Options.Dir. The zero value flushes as
// [SyncAlways] does, with which a cluster recovers from any power loss by itself.
//
// Every policy survives a crash of the process. With [SyncEvery] or [SyncNever], a power loss loses
// nothing as long as one in-sync replica keeps running. But if all lose power, an operator must
// force a failover, which can lose acknowledged writes and leave half of a transaction across
// groups. So choose those only if your hosts cannot lose power together, as they can in one rack. A
// volume that moves to another machine without Close counts as a power loss too.
type SyncPolicy time.Duration

const (
	// SyncAlways flushes to the disk before a write is acknowledged. Writers that arrive together
	// share a flush. It is the default. If it is named, Open refuses options without a Dir.
	SyncAlways SyncPolicy = -1
	// SyncNever lets no write wait for a flush. An acknowledged write survives the death of the
	// process (kill -9). A loss of power takes about the last second. It flushes once a second,
	// and writes wait only if a flush takes over two seconds.
	SyncNever SyncPolicy = -1 << 62
)

// SyncEvery flushes to the disk at an interval. A loss of power takes what was acknowledged since
// the last flush. An interval above a second counts as a second. With 0, every write is flushed.
func SyncEvery(d time.Duration) SyncPolicy { return SyncPolicy(d) }

// String returns the policy's name.
func (p SyncPolicy) String() string {
	switch p {
	case SyncNever:
		return "never"
	case 0, SyncAlways:
		return "always"
	}
	return "every " + time.Duration(p).String()
}

func (p SyncPolicy) engine() badger.Sync {
	switch p {
	case SyncNever:
		return badger.Sync{Mode: badger.SyncNever}
	case 0, SyncAlways:
		return badger.Sync{Mode: badger.SyncAlways}
	}
	return badger.Sync{Mode: badger.SyncEvery, Every: time.Duration(p)}
}
