package deploymodel

// Names is how many schedules a queue can have. All have the same periods.
const Names = 3

// Schedules is what a process declares with kvqueue.Periodic.
type Schedules struct {
	Name string
	// Values has the value of each schedule, or 0 if the process does not declare it.
	Values [Names]uint8
	// Works says that the process has a Worker.
	Works bool
}

func (d Schedules) declares() Set {
	var declared Set
	for i, value := range d.Values {
		if value != 0 {
			declared |= 1 << i
		}
	}
	return declared
}

// RunState is the state of a schedule's next run.
type RunState uint8

// The states of a run.
const (
	Scheduled RunState = iota // Its period has not begun.
	Waiting                   // It is due, and waits for a consumer.
	Held                      // A consumer has found it due while no running process declared it.
)

// Schedule is what is stored about one schedule.
type Schedule struct {
	// Value is 0 until a process has stored the schedule.
	Value uint8
	Run   RunState
	// Newer has the schedules that were first stored or resumed since the period of this one's last
	// run began. Before its first run it has all.
	Newer Set
	// newerThanDue is what Newer will be after the run that is due.
	newerThanDue Set
	// RanMeanwhile has the schedules that have run since a process last declared this one.
	RanMeanwhile Set
}

// Queue is all that is stored about the schedules of a queue.
type Queue [Names]Schedule

// Declare is the start of a process. It returns the schedules whose held runs become dead letters,
// because a schedule has run meanwhile that may be the same job under a new name.
func (q *Queue) Declare(d Schedules) (dead Set) {
	declared := d.declares()
	var newer Set
	for i := range q {
		s := &q[i]
		switch {
		case !declared.Has(i):
			continue
		case s.Value == 0: // Its first run is in the next period.
			s.Newer = 1<<Names - 1
			newer |= 1 << i
		case s.Run == Held && s.Newer&s.RanMeanwhile&^declared != 0:
			s.Run, s.newerThanDue = Scheduled, 0
			dead |= 1 << i
			newer |= 1 << i
		case s.Run == Held:
			s.Run = Waiting
			newer |= 1 << i
		}
		s.Value, s.RanMeanwhile = d.Values[i], 0
	}
	for i := range q {
		if q[i].Value != 0 {
			q[i].Newer = (q[i].Newer | newer) &^ (1 << i)
		}
		if q[i].Run != Scheduled {
			q[i].newerThanDue = (q[i].newerThanDue | newer) &^ (1 << i)
		}
	}
	return dead
}

// BeginPeriod lets the next period begin. A schedule whose run is still due gets no second one.
func (q *Queue) BeginPeriod() {
	for i := range q {
		if q[i].Value != 0 && q[i].Run == Scheduled {
			q[i].Run = Waiting
		}
	}
}

// TakeOver replaces each stored value that no running process declares by the value of one that
// declares the schedule. If there are several, the product may choose any.
func (q *Queue) TakeOver(running []Schedules) {
	for i := range q {
		stored := q[i].Value
		for _, d := range running {
			if d.Values[i] == 0 {
				continue
			}
			q[i].Value = d.Values[i]
			if d.Values[i] == stored {
				break
			}
		}
	}
}

// Claim is a consumer's look at the due runs. It returns the value with which each schedule runs,
// or 0 if it does not run.
func (q *Queue) Claim(running []Schedules) (values [Names]uint8) {
	q.TakeOver(running)
	var declared, ran Set
	for _, d := range running {
		declared |= d.declares()
	}
	for i := range q {
		s := &q[i]
		switch {
		case s.Run != Waiting:
		case declared.Has(i):
			s.Run, s.Newer, s.newerThanDue = Scheduled, s.newerThanDue, 0
			values[i] = s.Value
			ran |= 1 << i
		default:
			s.Run = Held
		}
	}
	for i := range q {
		if q[i].Value != 0 && !declared.Has(i) {
			q[i].RanMeanwhile |= ran
		}
	}
	return values
}
