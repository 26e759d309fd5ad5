//go:build promtool

package kvprom_test

import (
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"go.yaml.in/yaml/v3"
)

// patience bounds each wait. It is for a machine that is overloaded.
const patience = 3 * time.Minute

// eventually reports whether ok became true in time. Prometheus is another process, and tells
// nobody.
func eventually(ok func() bool) bool {
	tick := time.NewTicker(300 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(patience); !ok(); <-tick.C {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// hurried returns the alerts with windows and waits of seconds. The thresholds stay.
func hurried(t *testing.T) []rule {
	shorten := func(text string, least, most time.Duration) string {
		d, err := model.ParseDuration(text)
		must(t, err)
		return model.Duration(min(max(time.Duration(d)/10, least), most)).String()
	}
	rules, window := alerts(t), regexp.MustCompile(`\[\w+\]`)
	for i, r := range rules {
		rules[i].Expr = window.ReplaceAllStringFunc(r.Expr, func(w string) string {
			return "[" + shorten(strings.Trim(w, "[]"), 10*time.Second, patience) + "]"
		})
		if r.For != "" {
			rules[i].For = shorten(r.For, time.Second, 3*time.Second)
		}
	}
	return rules
}

// promServer is the URL of a running Prometheus.
type promServer string

// startPrometheus runs the server that lies beside promtool. It scrapes target/JOB for each job.
func startPrometheus(t *testing.T, target string, jobs []string) promServer {
	dir := t.TempDir()
	configure(t, dir, target, jobs)
	tool, err := exec.LookPath(cmp.Or(os.Getenv("PROMTOOL"), "promtool"))
	must(t, err)
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	defer log.Close()
	cmd := exec.CommandContext(t.Context(), filepath.Join(filepath.Dir(tool), "prometheus"),
		"--config.file=prometheus.yml", "--storage.tsdb.path=data",
		"--web.listen-address=127.0.0.1:0")
	cmd.Dir, cmd.Stderr = dir, log
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	listens := regexp.MustCompile(`"Listening on".* address=(\S+)`)
	var said string
	if !eventually(func() bool {
		b, _ := os.ReadFile(log.Name())
		said = string(b)
		return listens.MatchString(said) && strings.Contains(said, "Server is ready")
	}) {
		t.Fatalf("Prometheus does not start:\n%s", said)
	}
	return promServer("http://" + listens.FindStringSubmatch(said)[1])
}

// discovery returns the name of the page that lists the targets of a job.
func discovery(job string) string { return job + "/targets" }

// listing serves a list of targets for the service discovery.
func listing(targets ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode([]map[string][]string{{"targets": targets}})
	})
}

func configure(t *testing.T, dir, target string, jobs []string) {
	type object = map[string]any
	var scrapes []object
	for _, job := range jobs {
		scrapes = append(scrapes, object{"job_name": job, "metrics_path": "/" + job,
			"http_sd_configs": []object{{
				"url": "http://" + target + "/" + discovery(job), "refresh_interval": "2s",
			}}})
	}
	for name, content := range map[string]object{
		"alerts.yml": {"groups": []object{{"name": "hessonite", "rules": hurried(t)}}},
		"prometheus.yml": {"rule_files": []string{"alerts.yml"}, "scrape_configs": scrapes,
			"global": object{"scrape_interval": "2s", "evaluation_interval": "1s"}},
	} {
		b, err := yaml.Marshal(content)
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, name), b, 0o600))
	}
}

// get decodes the data of an answer of the API.
func (p promServer) get(t *testing.T, path string, data any) {
	t.Helper()
	r, err := (&http.Client{Timeout: patience}).Get(string(p) + "/api/v1/" + path)
	must(t, err)
	defer r.Body.Close()
	b, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("%s: %v %s", path, err, b)
	}
	must(t, json.Unmarshal(b, &struct{ Data any }{data}))
}

func (p promServer) query(t *testing.T, expr string) model.Vector {
	t.Helper()
	var data struct{ Result model.Vector }
	p.get(t, "query?query="+url.QueryEscape(expr), &data)
	return data.Result
}

// firing returns the alerts of a job that fire, with their texts.
func (p promServer) firing(t *testing.T, job string) map[string]string {
	var data struct {
		Alerts []struct {
			State               string
			Labels, Annotations map[string]string
		}
	}
	p.get(t, "alerts", &data)
	texts := map[string]string{}
	for _, a := range data.Alerts {
		if a.State == "firing" && a.Labels["job"] == job {
			texts[strings.TrimPrefix(a.Labels["alertname"], "Hessonite")] = a.Annotations["summary"]
		}
	}
	return texts
}
