package kv

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/node/request"
)

// WriteOption changes one write. Without options a write has no condition, and is acknowledged when
// every member of the in-sync set has applied it.
//
// Conditions (IfAbsent, IfExists, IfVersion), expiries (TTL, ExpireAt, KeepTTL), Evictable and
// Reserved concern one key. Set and Add accept them all, also in a Batch. Delete, Expire and Persist
// accept only a condition. CompareAndSet has a condition of its own, and accepts the rest. Write and
// Update accept none of them.
//
// All other options concern a whole call, and the operations of a Batch do not accept them. Update
// does not accept Once.
//
// A write fails with ErrInvalid, and has not happened, if an option does not fit, if there is a
// second condition, or if options contradict each other.
type WriteOption interface{ applyWrite(*writeConfig) }

type writeConfig struct {
	op      request.Op
	opts    request.WriteOptions
	request request.Request
	version *Version // where WriteVersion wants the version
	given   choices
	clash   choices // given more than once, with different values
}

// choices is a set of things that options decide. Each can be decided once.
type choices uint8

const (
	aCondition choices = 1 << iota
	anExpiry
	anAcknowledgement
	aPlace // LocalOnly
	aVersion
	anID
	anEviction
	aReserve

	ofCalls  = anAcknowledgement | aPlace | aVersion | anID
	ofValues = anExpiry | anEviction | aReserve
)

var choiceNames = [...]string{
	"condition", "expiry", "kind of acknowledgement", "LocalOnly", "WriteVersion", "Once",
	"Evictable", "Reserved",
}

func (c choices) String() string {
	var names []string
	for i, name := range choiceNames {
		if c&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}

// choose records that an option decides c. same reports whether it decides what was decided before.
func (w *writeConfig) choose(c choices, same bool) {
	if w.given&c != 0 && !same {
		w.clash |= c
	}
	w.given |= c
}

// apply applies the options of a call. fits is what they may decide.
func (w *writeConfig) apply(opts []WriteOption, fits choices) error {
	for _, o := range opts {
		o.applyWrite(w)
	}
	if odd := w.given &^ fits; odd != 0 {
		return fmt.Errorf("%w: options that do not fit this call: %v", ErrInvalid, odd)
	}
	if w.clash != 0 {
		return fmt.Errorf("%w: options that contradict one another: more than one %v",
			ErrInvalid, w.clash)
	}
	return nil
}

type ttl time.Duration

func (d ttl) applyWrite(w *writeConfig) {
	ms := max(millis(time.Duration(d)), 1)
	w.choose(anExpiry, w.op.TTL == ms)
	w.op.TTL = ms
}

// TTL makes the value expire d after the write, by the cluster's time. d is rounded up to
// milliseconds. Zero or less counts as one millisecond.
func TTL(d time.Duration) WriteOption { return ttl(d) }

type expireAt time.Time

func (t expireAt) applyWrite(w *writeConfig) {
	at := unixMillis(time.Time(t))
	w.choose(anExpiry, w.op.ExpiresAt == at && w.op.TTL == 0 && !w.op.KeepTTL)
	w.op.ExpiresAt = at
}

// ExpireAt makes the value expire at t; derive it from Node.Now. t is rounded up to milliseconds, so
// the value never expires early. The zero time means never, as in Item.ExpiresAt. So does a time
// after the year 292 million, whose milliseconds do not fit into an int64.
func ExpireAt(t time.Time) WriteOption { return expireAt(t) }

// unixMillis returns an expiry as the log stores it: the first millisecond that is not before t, or
// 0 for never.
func unixMillis(t time.Time) int64 {
	switch s := t.Unix(); {
	case t.IsZero(), s >= math.MaxInt64/1000:
		return 0
	case s < 0:
		return 1
	}
	ms := t.UnixMilli()
	if t.Nanosecond()%int(time.Millisecond) > 0 {
		ms++
	}
	return max(ms, 1)
}

type keepTTL struct{}

func (keepTTL) applyWrite(w *writeConfig) {
	w.choose(anExpiry, w.op.KeepTTL)
	w.op.KeepTTL = true
}

// KeepTTL makes the new value expire when the old one would have. Without it, Set removes the
// expiry.
func KeepTTL() WriteOption { return keepTTL{} }

type evictable struct{}

func (evictable) applyWrite(w *writeConfig) {
	w.choose(anEviction, true)
	w.op.Evictable = true
}

// Evictable lets the primary delete the entry when Options.MaxMemory is nearly used up. Entries that
// were not read for a long time go first. Entries without this mark are never evicted.
//
// A Set without the option removes the mark. Add, Expire, Persist and Touch keep it.
//
// A full cache keeps few tombstones, so an incremental Backup soon fails with ErrVersionGone.
func Evictable() WriteOption { return evictable{} }

type reserved struct{}

func (reserved) applyWrite(w *writeConfig) {
	w.choose(aReserve, true)
	w.op.Reserved = true
}

// Reserved lets a write use the space that a full store keeps in reserve: it may exceed
// Options.MaxMemory by 1/32, and it passes until the disk has only 256 MiB free. A batch or a
// transaction gets that space if all its operations are deletions, conditions or reserved.
//
// The reserve is for small writes that are needed to free space, such as the progress of a
// clean-up. Job queues depend on it, so do not use it for data that grows.
func Reserved() WriteOption { return reserved{} }

type condition request.Cond

func (c condition) applyWrite(w *writeConfig) {
	w.choose(aCondition, false)
	w.op.Cond = request.Cond(c)
}

// IfAbsent makes the write fail with ErrConflict if the key holds something.
func IfAbsent() WriteOption { return condition(request.CondAbsent) }

// IfExists makes the write fail with ErrConflict if the key holds nothing.
func IfExists() WriteOption { return condition(request.CondExists) }

type ifVersion Version

func (v ifVersion) applyWrite(w *writeConfig) {
	w.choose(aCondition, false)
	w.op.Cond, w.op.Version = request.CondVersion, Version(v)
}

// IfVersion makes the write fail with ErrConflict unless the key is at version v. The zero version
// means that the key holds nothing.
//
// With this condition a write whose outcome is unknown can be repeated: it is applied once, or
// conflicts. The exception is the zero version. That condition is met again if the key was deleted
// or has expired in between, and the write may then be applied a second time.
func IfVersion(v Version) WriteOption { return ifVersion(v) }

type ackLocal bool

func (l ackLocal) applyWrite(w *writeConfig) {
	w.choose(anAcknowledgement, w.opts.Local == bool(l))
	w.opts.Local = bool(l)
}

// AckInSync acknowledges a write when every member of the in-sync set has applied it. It is the
// default. Such a write survives every automatic or unforced failover.
func AckInSync() WriteOption { return ackLocal(false) }

// AckLocal acknowledges a write when the primary alone has it. A failover may lose the write.
// Status shows how far the replicas lag behind. A default read of the key waits until they have it.
// While replicas in sync are behind, it waits for its turn as other writes do, and may fail with
// ErrOverloaded.
func AckLocal() WriteOption { return ackLocal(true) }

type writeVersion struct{ v *Version }

func (o writeVersion) applyWrite(w *writeConfig) {
	w.choose(aVersion, w.version == o.v)
	w.version = o.v
}

// WriteVersion stores the version of the write in *v, and replaces whatever was there.
//
// After ErrUnconfirmed, *v is the version that the write has if it happened. It is the zero version
// if that is not known, because the write was forwarded and no answer came, or because it may
// have been tried several times. After any other error it is the zero version.
//
// A write that changes nothing gets the version of what it has seen of its keys. That is the zero
// version if they have left no trace. With Once it gets a new version.
func WriteVersion(v *Version) WriteOption { return writeVersion{v} }
