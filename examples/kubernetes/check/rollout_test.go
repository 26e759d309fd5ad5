//go:build pods && linux

package check

import (
	"encoding/json"
	"time"
)

// rollout is the controlPlane of the pods that really run.
type rollout struct {
	*cluster
	replaced   map[string]bool
	readySince map[*pod]time.Time
}

func (r *rollout) updated(name string) bool { return r.replaced[name] }

func (r *rollout) available() (n int) {
	for _, p := range r.endpoints() {
		if r.readySince[p].IsZero() {
			r.readySince[p] = time.Now()
		}
		if time.Since(r.readySince[p]) >= r.minReady() {
			n++
		}
	}
	return n
}

// inSync reads the report that kvctl would get.
func (r *rollout) inSync(name string) bool {
	var report struct {
		InSync bool `json:"in_sync"`
	}
	_, text, _ := r.request(r.t.Context(), r.pods[name], "GET", "/status/cluster.json", "")
	return json.Unmarshal([]byte(text), &report) == nil && report.InSync
}

func (r *rollout) evict(name string) bool {
	r.delete(name)
	r.create(name)
	r.replaced[name] = true
	return true
}

// pass shortens the script's pauses, which only spare the API server.
func (r *rollout) pass(d time.Duration) {
	if lasts(r.t.Context(), d/10); r.t.Failed() {
		r.t.FailNow()
	}
}
