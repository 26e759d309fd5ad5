//go:build heavy

package deployments

import (
	"bytes"
	"encoding/json"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvhost"
)

const clusterName = "deployments"

var must = testkit.Must

// machine runs one process at a time.
type machine struct {
	*testing.T
	place
	bin string // the directory of its executables

	cmd *exec.Cmd // nil while nothing runs
	in  io.WriteCloser
	out *json.Decoder
	log bytes.Buffer // of the last process
}

func newMachine(t *testing.T, p place) *machine {
	m := &machine{T: t, place: p, bin: t.TempDir()}
	t.Cleanup(m.stop)
	return m
}

// newLaptop returns a machine whose process has the store to itself.
func newLaptop(t *testing.T) *machine {
	return newMachine(t, place{Dir: t.TempDir()})
}

// newCluster starts a peer that only stores, and returns the list of the peers.
func newCluster(t *testing.T) []string {
	peers := []string{"store=" + testport.Addr(t)}
	h, err := kvhost.Start(t.Context(), kvhost.Options{Cluster: clusterName, ID: "store",
		Dir: t.TempDir(), Peers: peers, Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	t.Cleanup(func() { must(t, h.Close()) })
	return peers
}

// newHost returns a machine whose processes all have one ID.
func newHost(t *testing.T, id string, peers []string) *machine {
	return newMachine(t, place{ID: id, Dir: t.TempDir(), Advertise: testport.Addr(t), Peers: peers})
}

// install returns the executable of a release. Its last bytes are the name of the build.
func (m *machine) install(r release) string {
	self, err := os.Executable()
	must(m.T, err)
	original, err := os.Stat(self)
	must(m.T, err)
	path := filepath.Join(m.bin, r.Program)
	if _, err := os.Stat(path); err != nil {
		content, err := os.ReadFile(self)
		must(m.T, err)
		info, _ := debug.ReadBuildInfo()
		own := "path\t" + info.Path
		other := strings.TrimSuffix(own, "test") + r.Program
		if !bytes.Contains(content, []byte(own)) || len(other) != len(own) {
			m.Fatalf("%q cannot take the place of %q in the test binary", other, own)
		}
		must(m.T, os.WriteFile(path, bytes.ReplaceAll(content, []byte(own), []byte(other)), 0o700))
	}
	must(m.T, os.Truncate(path, original.Size()))
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	must(m.T, err)
	_, err = f.WriteString(r.Build)
	must(m.T, err)
	must(m.T, f.Close())
	return path
}

// try replaces the machine's process, and returns the answer to its start.
func (m *machine) try(r release) answer {
	m.stop()
	arg, err := json.Marshal(launch{r, m.place})
	must(m.T, err)
	cmd := exec.Command(m.install(r))
	m.log.Reset()
	cmd.Env, cmd.Stderr = append(os.Environ(), childVariable+"="+string(arg)), &m.log
	m.in, err = cmd.StdinPipe()
	must(m.T, err)
	out, err := cmd.StdoutPipe()
	must(m.T, err)
	must(m.T, cmd.Start())
	m.cmd, m.out = cmd, json.NewDecoder(out)
	return m.read()
}

// start is try for a release that must start.
func (m *machine) start(r release) answer {
	m.Helper()
	a := m.try(r)
	if a.Error != "" {
		m.Fatalf("%+v was refused: %s", r, a.Error)
	}
	return a
}

// stop ends the process, which must not have waited for a rival.
func (m *machine) stop() {
	if m.cmd == nil {
		return
	}
	cmd := m.cmd
	m.cmd = nil
	defer time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() }).Stop()
	_ = m.in.Close() // it may have ended by itself
	if err := cmd.Wait(); err != nil || strings.Contains(m.log.String(), "the start waits") {
		m.Errorf("a process has ended with %v, and has logged:\n%s", err, &m.log)
	}
}

func (m *machine) read() (a answer) {
	must(m.T, m.out.Decode(&a))
	return a
}

func (m *machine) ask(r request) answer {
	must(m.T, json.NewEncoder(m.in).Encode(r))
	return m.read()
}

// do is ask for a request that must succeed.
func (m *machine) do(r request) answer {
	m.Helper()
	a := m.ask(r)
	if a.Error != "" {
		m.Fatalf("%+v has failed: %s", r, a.Error)
	}
	return a
}

// sessions writes records that are all named Ann, and as old as the test.
type sessions struct {
	at    time.Time
	count int
}

func newSessions() *sessions { return &sessions{at: time.Now().UTC().Truncate(time.Second)} }

// expiry returns the expiry that a release gives each of them.
func (s *sessions) expiry(r release) time.Time {
	if r.Days == 0 {
		return time.Time{}
	}
	return s.at.AddDate(0, 0, r.Days)
}

// add writes one more through a machine, whose index must then find all of them.
func (s *sessions) add(m *machine) answer {
	m.Helper()
	s.count++
	m.do(request{Put: &Session{ID: s.count, Name: "Ann", At: s.at}})
	a := m.do(request{Find: "Ann"})
	if a.Found != s.count {
		m.Fatalf("the index finds %d of %d sessions", a.Found, s.count)
	}
	return a
}

// expireAs checks that all of them are there, with the expiry of a release.
func (s *sessions) expireAs(t *testing.T, r release, a answer) {
	t.Helper()
	for id := 1; id <= s.count; id++ {
		if at, found := a.Expiries[id]; !found || !at.Equal(s.expiry(r)) {
			t.Fatalf("session %d: found %t, with the expiry %v; want %v", id, found, at, s.expiry(r))
		}
	}
}
