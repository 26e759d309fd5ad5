package jobpage

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/rawqueue"
)

const (
	rowsPerPage = 50
	maxGroups   = 10
	maxLanes    = 10
)

// survey sums up the jobs of a walk. Its counts do not depend on the page.
type survey struct {
	address address
	// The first exact and partial matches, up to the end of the page.
	exact, partial []rawqueue.Job
	kinds          map[kind]int
	lanes          laneCounts
	causes         map[string]string // by the error
	groups         map[string]int    // by the cause
	groupLanes     map[groupLane]int
}

// kind is what decides which actions fit a job.
type kind struct {
	state   rawqueue.State
	failing bool
	routine bool // see rawqueue.Job.IsRoutine
	exact   bool
}

func kindOf(j rawqueue.Job, m rawqueue.Match) kind {
	return kind{j.State(), j.Failed > 0, j.IsRoutine(), m == rawqueue.ExactMatch}
}

// isIn reports whether an address has the jobs of the kind, as far as its states and its way to
// match go.
func (k kind) isIn(a address) bool {
	return a.HasState(k.state) && (k.failing || !a.Failing) && (k.exact || !a.IsExact())
}

type groupLane struct {
	cause string
	lane  rawqueue.Lane
}

func newSurvey(a address) *survey {
	return &survey{address: a, kinds: map[kind]int{}, lanes: laneCounts{},
		causes: map[string]string{}, groups: map[string]int{}, groupLanes: map[groupLane]int{}}
}

// add is for walk.
func (s *survey) add(j rawqueue.Job, m rawqueue.Match) bool {
	first := &s.partial
	if m == rawqueue.ExactMatch {
		first = &s.exact
	}
	if len(*first) < (s.address.Page+1)*rowsPerPage {
		*first = append(*first, j)
	}
	s.kinds[kindOf(j, m)]++
	lane := j.Lane()
	s.lanes[lane]++
	if s.address.Failing || s.address.State == rawqueue.IsDead {
		cause, known := s.causes[j.Error]
		if !known {
			cause = rawqueue.Cause(j.Error)
			s.causes[j.Error] = cause
		}
		s.groups[cause]++
		s.groupLanes[groupLane{cause, lane}]++
	}
	return true
}

// count returns how many of the jobs an address has that differs only in its states, or in asking
// for exact matches.
func (s *survey) count(a address) (count int) {
	for k, n := range s.kinds {
		if k.isIn(a) {
			count += n
		}
	}
	return count
}

// hasJobFor reports whether an action would take one of the jobs that count counts.
func (s *survey) hasJobFor(a address, what action) bool {
	for k := range s.kinds {
		if k.isIn(a) && !what.spares(k) {
			return true
		}
	}
	return false
}

// page returns the jobs of the address's page, exact matches first. If the jobs end before that, it
// returns the last page, with its number.
func (s *survey) page() (jobs []rawqueue.Job, page int) {
	jobs = slices.Concat(s.exact, s.partial)
	page = min(s.address.Page, max(len(jobs)-1, 0)/rowsPerPage)
	jobs = jobs[page*rowsPerPage:]
	return jobs[:min(len(jobs), rowsPerPage)], page
}

// group has the jobs whose errors have the same cause.
type group struct {
	Address address
	Count   int
	Text    string
	Lanes   laneList
}

// Actions returns those that fit the jobs of the group.
func (g group) Actions() []action { return g.Address.Actions() }

// commonGroups returns the largest error groups. cut says that the walk has stopped early.
func (s *survey) commonGroups(cut bool) (groups []group) {
	causes := largest(s.groups, maxGroups)
	lanes, alike := map[string]laneCounts{}, map[string]int{}
	for _, cause := range causes {
		lanes[cause] = laneCounts{}
		alike[shortened(cause)]++
	}
	for in, n := range s.groupLanes {
		if counts := lanes[in.cause]; counts != nil {
			counts[in.lane] = n
		}
	}
	for _, cause := range causes {
		g := group{Address: s.address.InGroup(rawqueue.ErrorGroup(cause)), Count: s.groups[cause],
			Text: shortened(cause)}
		if alike[g.Text] > 1 {
			g.Text = cause
		}
		g.Lanes = lanes[cause].list(g.Address, 3, cut)
		groups = append(groups, g)
	}
	return groups
}

// largest returns the names with the highest counts.
func largest(counts map[string]int, limit int) (names []string) {
	order := func(a, b string) int { return cmp.Or(counts[b]-counts[a], strings.Compare(a, b)) }
	for name := range counts {
		if len(names) < limit || order(name, names[limit-1]) < 0 {
			at, _ := slices.BinarySearchFunc(names, name, order)
			names = slices.Insert(names, at, name)
			names = names[:min(len(names), limit)]
		}
	}
	return names
}

// laneCounts has the jobs without a lane under "".
type laneCounts map[rawqueue.Lane]int

// laneList says how some jobs divide among the lanes.
type laneList struct {
	Largest []laneShare
	Count   int // of all lanes
	Without int // jobs that have no lane
	cut     bool
}

type laneShare struct {
	Address address // of these jobs
	Count   int
}

// Counted returns one of the list's counts, which is a lower bound if not all jobs were read.
func (l laneList) Counted(n int) number {
	return number{N: n, AtLeast: l.cut || capped(n).AtLeast}
}

// More counts the lanes that are not among the largest.
func (l laneList) More() int { return l.Count - len(l.Largest) }

func (c laneCounts) list(a address, limit int, cut bool) laneList {
	byName := map[string]int{}
	for lane, n := range c {
		if lane != "" {
			byName[lane.Name()] += n
		}
	}
	l := laneList{Count: len(byName), Without: c[""], cut: cut}
	for _, name := range largest(byName, limit) {
		l.Largest = append(l.Largest, laneShare{a.InLane(name), byName[name]})
	}
	return l
}
