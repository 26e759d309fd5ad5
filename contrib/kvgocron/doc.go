// Package kvgocron lets the schedulers of github.com/go-co-op/gocron/v2 on several hosts run each
// job once.
//
// With a [Locker], each run goes to the host whose timer fires first. The hosts' timers must fire
// at about the same time, as those of a CronJob do. With an [Elector], one host runs all jobs, on
// any schedule.
//
// A run happens at most once. Nobody repeats it if its host dies. gocron does not stop a job whose
// lock is lost, so the next run may overlap it after an outage of more than five seconds.
//
// The names of the locks, and the keys that say when a job was last due, begin with "gocron/NAME/".
package kvgocron
