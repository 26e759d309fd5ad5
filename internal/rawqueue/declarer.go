package rawqueue

import (
	"context"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/rawqueue/periodic"
)

// Declarer has the steps of one process for one schedule of Periodic: Declare at its start, Check
// while it runs, and Leave at its stop. It is not safe for concurrent use.
type Declarer struct {
	Queue    Queue
	Name     SeriesName
	Schedule Schedule
	Data     []byte
	KeepDone time.Duration

	// vouched is the time of this process's last voucher.
	vouched time.Time
	// abandoned runs while each check finds another schedule or value stored, for which
	// nobody vouches.
	abandoned *clock.Stopwatch
}

// CheckEvery returns the pause between two checks of a process that declares the schedule. Only the
// first period without a voucher is made up for, so no two may pass between checks.
func (s Schedule) CheckEvery() time.Duration {
	if s.Every > 0 {
		return min(periodic.CheckEvery, max(s.Every, time.Second))
	}
	return periodic.CheckEvery
}

// Declare stores the schedule and its value, vouches for it, and resumes a held run. declared has
// the keys of the declarations of all schedules of the process.
func (d *Declarer) Declare(tx *kv.Tx, declared map[string]bool) (Resumed, error) {
	if err := hook.BeginWrite(tx); err != nil {
		return Resumed{}, err
	}
	defer hook.EndWrite(tx)
	p, run, err := d.Queue.seriesWithRun(tx, d.Name)
	if err != nil {
		return Resumed{}, err
	}
	if p.Stopped || !p.Declaration.Exists() {
		p.Declaration = inForce(tx, periodic.New(tx.Now()))
	}
	if p.Stopped { // It is new, so a rollback must stop it, also one to v0.9.
		p.Declaration.Enforce(tx.Now())
	}
	run, err = d.Queue.holdIfRenamed(tx, &p, run, declared)
	if err != nil {
		return Resumed{}, err
	}
	resumed, err := d.Queue.resume(tx, &p, d.Data, declared)
	if err != nil {
		return Resumed{}, err
	}
	return resumed, d.replace(tx, p, run)
}

// replace gives a series the schedule and the value of this process, and vouches for it.
func (d *Declarer) replace(tx *kv.Tx, p Series, run Job) error {
	d.vouch(tx, &p)
	// In a full store, the stored value would have no voucher. The job may be the one that makes
	// room.
	room := reserve
	if p.Stopped {
		room = ordinary
	}
	return d.Queue.repeat(tx, p, run, d.Schedule, d.Data, d.KeepDone, room)
}

func (d *Declarer) vouch(tx *kv.Tx, p *Series) {
	p.Declaration.Vouch(tx.Now())
	p.Declaration.Write(tx, d.Queue.DeclarationKey(d.Name))
	d.vouched = p.Declaration.Seen
}

// Check vouches for the next periods if that is due. If another schedule or value is stored, it
// takes over once nobody vouches for that. Usually it only reads.
func (d *Declarer) Check(ctx context.Context, n *kv.Node) error {
	p, err := d.Queue.series(n.Reader(ctx), d.Name)
	if err != nil || !d.isAbandoned(p, n.Now()) {
		d.abandoned = nil
	} else if d.abandoned == nil {
		d.abandoned = new(clock.Start())
	}
	switch {
	case err != nil:
		return err
	case d.needsVoucher(p, n.Now()):
		return n.Transact(ctx, d.renew)
	case d.abandoned == nil:
		return nil
	case d.abandoned.Elapsed() < p.Schedule.CheckEvery()*3/2:
		return nil // A process with the stored declaration may not have had its check yet.
	}
	return n.Transact(ctx, d.takeOver)
}

// isStored reports whether a series has the schedule and the value of this process.
func (d *Declarer) isStored(p Series) bool { return p.Given() == d.Schedule && p.hasValue(d.Data) }

// needsVoucher is false after Repeat or StopRepeating, which delete the declaration.
func (d *Declarer) needsVoucher(p Series, now time.Time) bool {
	if !p.isActive() || !p.Declaration.Exists() || !d.isStored(p) {
		return false
	}
	return !p.Declaration.IsVouchedFor(now, p.next)
}

func (d *Declarer) isAbandoned(p Series, now time.Time) bool {
	return !p.Stopped && p.Declaration.IsHeld(now) && !d.isStored(p)
}

// renew vouches. A run that was held while this process ran only had to wait for that.
func (d *Declarer) renew(tx *kv.Tx) error {
	p, err := d.Queue.series(tx, d.Name)
	if err != nil || !d.needsVoucher(p, tx.Now()) {
		return err
	}
	d.vouch(tx, &p)
	if p.Job != "" {
		return nil
	}
	p.accountWithoutRun(tx.Now())
	return d.Queue.beginNext(tx, p)
}

func (d *Declarer) takeOver(tx *kv.Tx) error {
	p, run, err := d.Queue.seriesWithRun(tx, d.Name)
	if err != nil || !d.isAbandoned(p, tx.Now()) {
		return err
	}
	return d.replace(tx, p, run)
}

// Leave withdraws the voucher of this process, unless another process has vouched since.
func (d *Declarer) Leave(tx *kv.Tx) error {
	stored, err := d.Queue.declaration(tx, d.Name)
	if err != nil || stored.Seen.IsZero() || !stored.Seen.Equal(d.vouched) {
		return err
	}
	stored.Leave(tx.Now())
	stored.Write(tx, d.Queue.DeclarationKey(d.Name))
	return nil
}
