//go:build promtool

package kvprom_test

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// incidents are the jobs of TestPromtoolLive. Each sets up nodes, calls scrapes, and does its harm.
// Then its alerts must fire.
var incidents = map[string]struct {
	provoke func(*job)
	alerts  string
}{
	"dead-target":  {deadTarget, "TargetDown AllTargetsDown"},
	"no-target":    {noTarget, "TargetsGone"},
	"dead-voter":   {deadVoter, "VoterDown OneVoterShort NoReplica"},
	"dead-voters":  {deadVoters, "NoQuorum FencedPrimary RequestsFail"},
	"elections":    {elections, "LeaderFlaps"},
	"dead-primary": {deadPrimary, "GroupWithoutPrimary LinkDown"},
	"dead-replica": {deadReplica, "NoInSyncReplica ReplicaOutOfSync"},
	"slow-replica": {slowReplica, "WritersWait"},
	"mute-replica": {muteReplica, "WritersWait"},
	"thin-link":    {thinLink, "ReplicaLag"},
	"loose-cable":  {looseCable, "StateFlaps"},
	"futile-sync":  {futileSync, "StuckSync SyncFails ReplicaGaveUp"},
	"endless-sync": {endlessSync, "WritersSlowed"},
	"lost-writes":  {lostWrites, "DroppedTail"},
	"lost-home":    {lostHome, "StuckIntent"},
	"no-archive":   {noArchive, "ArchiveLate"},
	"write-once":   {writeOnceArchive, "ArchiveTrouble"},
	"old-view":     {oldView, "ViewBehind"},
	"filling-disk": {diskWith(700 << 20), "DiskLow DiskSpaceLow"},
	"full-disk":    {diskWith(400 << 20), "DiskFull"},
	"broken-disk":  {brokenDisk, "NodeFailed MemberSick"},
	"hanging-disk": {hangingDisk, "ExpiryLag WritersWait"},
	"long-burst":   {longBurst, "Overloaded"},
	"wrong-clock":  {wrongClock, "WrongClock"},
	"two-clocks":   {twoClocks, "ClocksDisagree"},
	"last-week":    {certificateFor(7 * 24 * time.Hour), "CertificateExpiresSoon"},
	"last-hour":    {certificateFor(time.Hour), "CertificateExpires"},
	"failing-job":  {failingJob, "JobsFail"},
	"dying-job":    {dyingJob, "JobsDie"},
	"newer-job":    {newerJob, "JobsIncompatible"},
	"hanging-job":  {hangingJob, "JobsOverdue"},
	"paused-queue": {pausedQueue, "QueuePaused"},
	"no-consumer":  {noConsumer, "QueueUnserved"},
	"maintenance":  {maintenance, ""},
	"hosts":        {hostsGrow, "CopiesLacking"},
}

func TestPromtoolEachAlertIsProvoked(t *testing.T) {
	var provoked []string
	for _, i := range incidents {
		provoked = append(provoked, strings.Fields(i.alerts)...)
	}
	for _, r := range alerts(t) {
		if !slices.Contains(provoked, strings.TrimPrefix(r.Alert, "Hessonite")) {
			t.Errorf("no incident provokes %s", r.Alert)
		}
	}
}

func TestPromtoolLive(t *testing.T) {
	t.Parallel()
	var pages sync.Map
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		page, ok := pages.Load(r.URL.Path[1:])
		if !ok {
			panic(http.ErrAbortHandler)
		}
		page.(http.Handler).ServeHTTP(w, r)
	}))
	defer target.Close()
	for name := range incidents {
		pages.Store(discovery(name), listing(target.Listener.Addr().String()))
	}
	prom := startPrometheus(t, target.Listener.Addr().String(), slices.Sorted(maps.Keys(incidents)))
	var all sync.WaitGroup // they mostly wait, and t.Parallel would run only a few at a time
	for name, i := range incidents {
		all.Go(func() {
			t.Run(name, func(t *testing.T) {
				j := &job{t, name, strings.Fields(i.alerts), prom, &pages}
				defer pages.Delete(name)
				i.provoke(j)
				j.fires()
			})
		})
	}
	all.Wait()
	t.Run("dashboard", func(t *testing.T) {
		grafana := strings.NewReplacer("$job", ".*", "$node", ".*", "$__rate_interval", "1m")
		for where, expr := range expressions(t) {
			ever := fmt.Sprintf("count_over_time(((%s) > -Inf)[15m:1s])", grafana.Replace(expr))
			if !strings.HasPrefix(where, "alert") && len(prom.query(t, ever)) == 0 {
				t.Errorf("%s never had data", where)
			}
		}
	})
}

// job is one cluster that Prometheus scrapes.
type job struct {
	*testing.T
	name   string
	alerts []string
	prom   promServer
	pages  *sync.Map // handlers, by job
}

// scrapes shows a registry, and waits until Prometheus has it and raises none of the job's alerts.
func (j *job) scrapes(r prometheus.Gatherer) {
	j.pages.Store(j.name, promhttp.HandlerFor(r, promhttp.HandlerOpts{DisableCompression: true}))
	j.sees(`sum_over_time(up{JOB}[1h]) >= 3 unless on () ` + anyAlert(j.alerts...))
}

func anyAlert(names ...string) string {
	return `ALERTS{JOB, alertname=~"Hessonite(` + strings.Join(names, "|") + `)"}`
}

func (j *job) has(expr string) bool {
	return len(j.prom.query(j.T, strings.ReplaceAll(expr, "JOB", `job="`+j.name+`"`))) > 0
}

// sees waits until a query has a result.
func (j *job) sees(expr string) {
	j.Helper()
	if !eventually(func() bool { return j.has(expr) }) {
		j.Fatalf("Prometheus does not see %s", expr)
	}
}

// neverRaised fails if one of the alerts was even pending, up to the second scrape from now.
func (j *job) neverRaised(names ...string) {
	j.Helper()
	j.sees(fmt.Sprint("timestamp(up{JOB}) > ", time.Now().Unix()+3))
	for _, name := range names {
		if j.has("count_over_time(" + anyAlert(name) + "[1h])") {
			j.Errorf("%s was raised", name)
		}
	}
}

// fires waits for the job's alerts.
func (j *job) fires() {
	gap := regexp.MustCompile(`<|  | [.;,]|\(\)`) // left by a template that failed or lacks a label
	seen := map[string]string{}
	for _, name := range j.alerts {
		if !eventually(func() bool {
			maps.Copy(seen, j.prom.firing(j.T, j.name))
			return seen[name] != ""
		}) {
			j.Fatalf("%s does not fire; these did: %v", name, seen)
		}
		if j.Log(seen[name]); gap.MatchString(seen[name]) {
			j.Errorf("the summary of %s has a gap", name)
		}
	}
}

// keeps calls f ten times a second until the test ends.
func (j *job) keeps(f func()) {
	var loop sync.WaitGroup
	j.Cleanup(loop.Wait)
	loop.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); j.Context().Err() == nil; <-tick {
			f()
		}
	})
}

// insists repeats a call until it succeeds. On an overloaded machine, leases lapse.
func (j *job) insists(call func() error) {
	j.Helper()
	var err error
	if !eventually(func() bool { err = call(); return err == nil }) {
		j.Fatal(err)
	}
}
