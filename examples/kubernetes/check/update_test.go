//go:build unix

package check

import (
	"fmt"
	"slices"
	"testing"
	"time"

	apps "k8s.io/api/apps/v1"
)

// The times of the model, in seconds. The new template is applied at 0.
const (
	longAgo    = -1000
	never      = 1 << 30
	dnsSeconds = 30 // for which others may dial a new pod at its old address
)

type modelPod struct {
	updated    bool
	upFrom     int  // from when it is in sync, and ready
	staleUntil int  // before upFrom, it counts as ready until then
	deleted    bool // it serves until goneAt, and is then replaced
	goneAt     int
}

// model is a StatefulSet with the policy Parallel, as Kubernetes 1.31 to 1.36 run it by default.
type model struct {
	*manifests
	before134 bool // the controller ignores minReadySeconds
	startup   int  // how long a new pod takes to get in sync
	now       int
	pods      []modelPod
	harm      []string
}

func (m *model) number(pod string) int { return slices.Index(m.podNames(), pod) }
func (m *model) up(p modelPod) bool    { return m.now >= p.upFrom }
func (m *model) ready(p modelPod) bool { return m.up(p) || m.now < p.staleUntil }

func (m *model) isAvailable(p modelPod) bool {
	return m.now < p.staleUntil || m.now >= p.upFrom+int(m.set.Spec.MinReadySeconds)
}

func (m *model) count(is func(modelPod) bool) (n int) {
	for _, p := range m.pods {
		if is(p) {
			n++
		}
	}
	return n
}

func (m *model) updated(pod string) bool { return m.pods[m.number(pod)].updated }
func (m *model) available() int          { return m.count(m.isAvailable) }
func (m *model) inSync(string) bool      { return m.count(m.up) == len(m.pods) }

func (m *model) evict(pod string) bool {
	i := m.number(pod)
	healthy := m.count(func(p modelPod) bool { return m.ready(p) && !p.deleted })
	if !m.pods[i].deleted && healthy > len(m.pods)-m.budget.Spec.MaxUnavailable.IntValue() {
		m.remove(i)
	}
	return m.pods[i].deleted
}

// remove deletes a pod, and notes it if the others cannot do without it.
func (m *model) remove(i int) {
	for j, other := range m.pods {
		if j != i && (other.deleted || m.now < other.upFrom+dnsSeconds) {
			m.harm = append(m.harm, fmt.Sprintf("at %d s pod %d goes beside %+v", m.now, i, other))
		}
	}
	m.pods[i].deleted = true
	m.pods[i].goneAt = m.now + int(m.container().Lifecycle.PreStop.Sleep.Seconds)
}

func (m *model) pass(d time.Duration) {
	for range d / time.Second {
		if m.set.Spec.UpdateStrategy.Type != apps.OnDeleteStatefulSetStrategyType {
			m.roll()
		}
		m.now++
		for i, p := range m.pods {
			if p.deleted && m.now >= p.goneAt {
				m.pods[i] = modelPod{updated: true, upFrom: m.now + m.startup}
			}
		}
	}
}

// roll is the controller's part in a RollingUpdate. It deletes the outdated pod with the highest
// number once those above it are back. It looks neither at those below, nor at the budget.
func (m *model) roll() {
	back := func(p modelPod) bool {
		return p.updated && !p.deleted && (m.isAvailable(p) || m.before134 && m.ready(p))
	}
	next := len(m.pods) - 1
	for next >= 0 && back(m.pods[next]) {
		next--
	}
	if next >= 0 && !m.pods[next].updated && !m.pods[next].deleted {
		m.remove(next)
	}
}

// troubles are the states in which an update may find one of the pods.
var troubles = map[string]modelPod{
	"is well":                {upFrom: longAgo},
	"is down":                {upFrom: 100},
	"has just lost its node": {upFrom: 100, staleUntil: 50},
	"is being drained":       {upFrom: longAgo, deleted: true, goneAt: 5},
	"has just come back":     {upFrom: 0},
}

func newModel(t *testing.T) *model {
	parsed, err := parse(readAll(t))
	must(t, err)
	well := []modelPod{troubles["is well"]}
	return &model{manifests: parsed, startup: 10, pods: slices.Repeat(well, len(parsed.podNames()))}
}

func TestUpdateNeverTakesTheMajority(t *testing.T) {
	for trouble, pod := range troubles {
		for i := range newModel(t).pods {
			m := newModel(t)
			m.pods[i], m.before134 = pod, true
			m.pass(time.Second) // the controller is quicker than the operator
			err := runUpdate(t, m.manifests, m)
			done := m.count(func(p modelPod) bool { return p.updated && m.up(p) })
			if err != nil || done != len(m.pods) || len(m.harm) > 0 {
				t.Errorf("pod %d %s: %v, %d are updated, %q", i, trouble, err, done, m.harm)
			}
		}
	}
}

func TestUpdateStopsAtAPodThatStaysDown(t *testing.T) {
	m := newModel(t)
	m.startup = never
	err := runUpdate(t, m.manifests, m)
	if up := m.count(m.up); err == nil || up != len(m.pods)-1 {
		t.Errorf("%v, and %d pods are up", err, up)
	}
}

// This is why the manifest does not leave updates to the controller.
func TestRollingUpdateWouldDoHarm(t *testing.T) {
	for _, c := range []struct {
		trouble         string
		before134, harm bool
	}{{"is down", false, true}, {"is well", true, true}, {"is well", false, false}} {
		m := newModel(t)
		m.set.Spec.UpdateStrategy.Type = apps.RollingUpdateStatefulSetStrategyType
		m.pods[0], m.before134 = troubles[c.trouble], c.before134
		if m.pass(5 * time.Minute); (len(m.harm) > 0) != c.harm {
			t.Errorf("%+v: %q", c, m.harm)
		}
	}
}
