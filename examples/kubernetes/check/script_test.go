//go:build unix

package check

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// controlPlane is what update.sh sees of a cluster, and does to it.
type controlPlane interface {
	updated(pod string) bool // it runs the new template
	available() int          // pods that have been ready for minReadySeconds
	inSync(pod string) bool  // by kvctl in that pod
	evict(pod string) bool
	pass(time.Duration)
}

// standIns replace kubectl and sleep. They send their arguments to the test, and get an exit status
// and an output back.
const standIns = `
ask() { echo "$*" >&3; read -r code output <&4; printf %s "$output"; return "$code"; }
kubectl() { ask "$@"; }
sleep() { ask sleep "$@"; }
. ../update.sh`

// runUpdate runs update.sh, and returns its error.
func runUpdate(t *testing.T, m *manifests, c controlPlane) error {
	calls, callsEnd, err := os.Pipe()
	must(t, err)
	defer calls.Close()
	answersEnd, answers, err := os.Pipe()
	must(t, err)
	defer answers.Close()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", standIns)
	cmd.ExtraFiles, cmd.Stderr = []*os.File{callsEnd, answersEnd}, t.Output()
	err = cmd.Start()
	callsEnd.Close()
	answersEnd.Close()
	must(t, err)
	for lines := bufio.NewScanner(calls); lines.Scan(); {
		output, ok := answerCall(t, m, c, lines.Text())
		fmt.Fprintln(answers, map[bool]int{true: 0, false: 1}[ok], output)
	}
	return cmd.Wait()
}

func answerCall(t *testing.T, m *manifests, c controlPlane, call string) (output any, ok bool) {
	field := strings.TrimPrefix(call, "get statefulset/"+m.set.Name+" -o jsonpath=")
	if value, ok := map[string]any{
		".metadata.namespace": namespace, ".spec.replicas": *m.set.Spec.Replicas,
		".metadata.generation": 2, ".status.observedGeneration": 2,
		".status.updateRevision": "new", ".status.availableReplicas": c.available(),
	}[strings.Trim(field, "{}")]; ok {
		return value, true
	}
	for _, pod := range m.podNames() {
		switch call {
		case "get pod/" + pod + " -o jsonpath={.metadata.labels.controller-revision-hash}":
			return map[bool]string{true: "new", false: "old"}[c.updated(pod)], true
		case "exec " + pod + " -- /kvctl status -wait insync -timeout 5s":
			return "", c.inSync(pod)
		case "create --raw /api/v1/namespaces/" + namespace + "/pods/" + pod + "/eviction -f -":
			return "", c.evict(pod)
		}
	}
	pause, err := time.ParseDuration(strings.TrimPrefix(call, "sleep ") + "s")
	if err != nil {
		t.Fatalf("the test does not know the call %q", call)
	}
	c.pass(pause)
	return "", true
}
