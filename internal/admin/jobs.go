package admin

//	GET queues    the answer is a list of QueueReports
//	POST job      a Query whose Key names a job; the answer is a stream of Pages with that job
//
// Any key that a job has, or could have, names the job.
//
// A Write that changes jobs takes those of one queue. The value of its first entry may be a query
// as in a URL: that of the rawqueue.Filter which each job must still meet, with a random name in
// OrderName. A Write with such a name may be repeated, at any host. It then does what is left, and
// counts all that it has done.

// OrderName is that parameter.
const OrderName = "order"

// The actions on jobs, besides Retry.
const (
	RunNow    Action = "run"        // the keys name jobs
	Cancel    Action = "cancel"     // likewise
	DeleteJob Action = "delete-job" // likewise; they are dead or have finished
	Pause     Action = "pause"      // the keys are any of a queue
	Resume    Action = "resume"     // likewise
	// CancelTimer is Cancel for the jobs that are not due yet, and have had no attempt.
	CancelTimer Action = "cancel-timer"
)

// QueueReport has the figures of kvqueue.Stats.
type QueueReport struct {
	Name             string  `json:"name"`
	Due              int     `json:"due"`
	Scheduled        int     `json:"scheduled"`
	Running          int     `json:"running"`
	Failing          int     `json:"failing"`
	Overdue          int     `json:"overdue"`
	Dead             int     `json:"dead"`
	Consumers        int     `json:"consumers"`
	OldestDueSeconds float64 `json:"oldest_due_seconds"`
	Paused           bool    `json:"paused"`
	Capped           bool    `json:"capped"`
	// HeldSchedules counts those that a process has declared within a day, and none declares now.
	HeldSchedules int `json:"held_schedules,omitempty"`
	// Incompatible counts the jobs that wait because no running consumer knows one of their fields.
	Incompatible int `json:"incompatible,omitempty"`
	// LongestLanes are the few with the most due jobs, the longest first.
	LongestLanes []LaneReport `json:"longest_lanes,omitempty"`
}

// LaneReport is a lane of a QueueReport.
type LaneReport struct {
	Name string `json:"name"`
	Due  int    `json:"due"`
}
