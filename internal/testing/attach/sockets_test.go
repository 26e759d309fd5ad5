//go:build heavy && linux

package attach

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/localsock"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/transport"
)

var sockets = []localsock.Name{localsock.Admin, localsock.Host}

// whoAnswers returns the names of the sockets at which a host reacts to a request. It dials without
// package localsock, so that only the host and the kernel can refuse it.
func whoAnswers(dir string) string {
	var names []string
	for _, name := range sockets {
		conn, err := net.Dial("unix", localsock.Path(dir, name))
		if err != nil {
			continue
		}
		_ = conn.SetDeadline(time.Now().Add(waitLimit))
		if name == localsock.Admin {
			_, _ = io.WriteString(conn, "GET /admin/v1/nodes HTTP/1.0\r\n\r\n")
		} else { // the transport tells a caller who begins with TLS that it has none
			_, _ = conn.Write(append([]byte{0x16, 3, 1}, make([]byte, 64)...))
		}
		if n, _ := conn.Read(make([]byte, 1)); n > 0 {
			names = append(names, string(name))
		}
		_ = conn.Close()
	}
	return "[" + strings.Join(names, " ") + "]"
}

const bothAnswer, noneAnswers = "[admin.sock host.sock]", "[]"

func (m *machine) listensIn(dir string, want bool) {
	m.Helper()
	for _, name := range sockets {
		err := localsock.Probe(m.Context(), dir, name)
		if want && err != nil || !want && !errors.Is(err, localsock.ErrNobodyListens) {
			m.Fatalf("%s: %v; want a listener: %t", name, err, want)
		}
	}
}

func (m *machine) hasNoSocketFolder() {
	m.Helper()
	if _, err := os.Lstat(filepath.Join(m.options.Dir, "run")); !errors.Is(err, fs.ErrNotExist) {
		m.Fatalf("the folder of the sockets: %v, want none", err)
	}
}

func TestASecondInstanceIsRefusedAndLeavesTheSockets(t *testing.T) {
	testkit.RealTime(t)
	m := newMachine(t)
	h := m.start()
	tool := m.attach()
	m.refuses(kvhost.Start, kv.ErrLocked, "")
	if m.log.has("the start waits") {
		t.Error("the second instance has waited")
	}
	m.listensIn(m.options.Dir, true)
	must(t, tool.Close())
	must(t, h.Close())
	m.hasNoSocketFolder()
	if m.log.has("refused a connection") {
		t.Error("an ordinary Attach shows in the service's log as a refusal")
	}
}

func TestALongPathHasSockets(t *testing.T) {
	testkit.RealTime(t)
	m := newMachine(t)
	m.options.Dir = filepath.Join(m.options.Dir, strings.Repeat("long", 40))
	h := m.start()
	m.listensIn(m.options.Dir, true)
	must(t, m.attach().Close())
	must(t, h.Close())
	m.hasNoSocketFolder()
}

// A leading @ would make the address abstract, where no file's mode protects it.
func TestARelativeDirectoryHasRealSockets(t *testing.T) {
	testkit.RealTime(t)
	m := newMachine(t)
	t.Chdir(m.options.Dir)
	dir := filepath.Join(m.options.Dir, "@data")
	m.options.Dir = "@data"
	h := m.start()
	tool := m.attach()
	t.Chdir(t.TempDir())
	m.listensIn(dir, true)
	must(t, tool.Node().Set(t.Context(), []byte("key"), []byte("value")))
	must(t, tool.Close())
	t.Chdir(filepath.Dir(dir))
	must(t, h.Close())
	m.hasNoSocketFolder()
}

func TestAHostThatCannotListenWarnsOnceAndRuns(t *testing.T) {
	testkit.RealTime(t)
	m := newMachine(t)
	own := filepath.Join(m.options.Dir, "run")
	must(t, os.WriteFile(own, []byte("the user's file"), 0o600))
	users := newUsers()
	h := m.start(users)
	put(t, h, users, user{ID: 1})
	must(t, h.Close())
	if count := strings.Count(m.log.String(), "cannot open a socket"); count != 1 {
		t.Errorf("%d warnings, want one", count)
	}
	if text, err := os.ReadFile(own); string(text) != "the user's file" {
		t.Errorf("the file holds %q: %v", text, err)
	}
}

func TestCopiesOfARunningHostHaveDeadSockets(t *testing.T) {
	testkit.RealTime(t)
	m := newMachine(t)
	m.start()
	copied := filepath.Join(t.TempDir(), "copy")
	must(t, dircopy.Copy(m.options.Dir, copied))
	m.listensIn(copied, false)
	// Only the sockets are of interest here, and the store's files have large holes.
	run := filepath.Join(m.options.Dir, "run")
	for _, line := range [][]string{{"cp", "-a", run, copied}, {"tar", "-cf", copied + ".tar", run}} {
		if out, err := exec.Command(line[0], line[1:]...).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", line[0], err, out)
		}
	}
	m.listensIn(copied, false)
	m.listensIn(m.options.Dir, true)
}

func TestSomeHostsHaveNoSockets(t *testing.T) {
	testkit.RealTime(t)
	t.Run("NoSocket", func(t *testing.T) {
		m := newMachine(t)
		m.options.NoSocket = true
		m.start()
		m.hasNoSocketFolder()
	})
	t.Run("Transport", func(t *testing.T) {
		m := newMachine(t)
		own, err := transport.NewNetwork().Listen(
			transport.MemoryOptions{NodeID: "a", ClusterID: "shop", Addr: "a"})
		must(t, err)
		t.Cleanup(func() { must(t, own.Close()) })
		m.options.Cluster, m.options.Peers, m.options.Transport = "shop", []string{"a=a"}, own
		m.start()
		m.hasNoSocketFolder()
	})
	t.Run("virtual time", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t)
			m.start()
			m.hasNoSocketFolder()
		})
	})
}

func TestAttachGivesUpOnALockWithoutASocket(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		h := m.start()
		began := time.Now()
		m.refuses(kvhost.Attach, kv.ErrLocked, "has no socket")
		if took := time.Since(began); took < 30*time.Second || took > 35*time.Second {
			t.Errorf("Attach has waited for %v, want 30 s", took)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := kvhost.Attach(ctx, m.options); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with a deadline: %v", err)
		}
		time.AfterFunc(5*time.Second, func() { _ = h.Close() }) // the clean-up reports its error
		m.attach()
	})
}
