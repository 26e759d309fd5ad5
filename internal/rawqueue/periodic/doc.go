// Package periodic lets a schedule of kvqueue.Periodic run while a running process declares it. It
// is apart from rawqueue because every host needs [Start], also one without a queue.
//
// Each such schedule has a [Declaration]. A process that declares the schedule vouches there for
// each period shortly before it begins, and withdraws that when it stops. A consumer starts a run
// only with a voucher. So nobody has to notice the death of a process, because a dead one vouches
// for nothing. And nobody asks which program or release a process is.
//
// A due run without a voucher is held. It runs when a start declares the schedule again, unless a
// release may have renamed the schedule, and the new name has run meanwhile. The run then becomes a
// dead letter. internal/testing/deploymodel has these rules as a model.
package periodic
