// Package periodic knows which program declares a schedule of kvqueue.Periodic, so that the schedule
// stops when a release removes it. It is apart from rawqueue because every host needs it, also that
// of a release which has no queue any more.
//
// Each such schedule has a Declaration, and each program a list of those that it has stored. A start
// that lacks one on the list drops it. From then on a period runs only if a running process that
// still declares the schedule has vouched for it. If none does, the schedule is held. The next start
// that declares it resumes it.
//
// So a schedule that is not dropped depends on no process, and costs no write. A restart, an outage
// or a service that is scaled to zero changes nothing for it. And nobody has to notice the death of
// a process, because a dead one vouches for nothing.
package periodic
