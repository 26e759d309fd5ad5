//go:build heavy && linux

package attach

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hessonite/kv/internal/localsock"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
)

// The user IDs need no account.
const serviceUser, otherUser = 61001, 61002

// Only root can start a process as another user, and the project's check runs as root. Any other
// user can still see that the modes are right, and that the kernel refuses by them.
func TestTheSocketsAdmitOnlyTheServicesUserAndRoot(t *testing.T) {
	testkit.RealTime(t)
	m := newMachine(t)
	if os.Geteuid() != 0 {
		t.Log("this is not root, so there is no second user ID")
		m.checkModesAsOwner()
		return
	}
	as := m.shareWithOtherUsers()
	service := m.runReady(as(serviceUser, "start"))
	m.hasPrivateModes()
	expect := func(cmd *exec.Cmd, words string) {
		t.Helper()
		c := m.run(cmd)
		c.stop()
		if !strings.Contains(c.says, words) {
			t.Fatalf("user %d gets %q, want %q", cmd.SysProcAttr.Credential.Uid, c.says, words)
		}
	}
	const notAdmitted = "only the user of the service and root"
	expect(as(serviceUser, "dial"), bothAnswer)
	expect(as(serviceUser, "attach"), "ready")
	expect(as(0, "dial"), bothAnswer)
	expect(as(0, "attach"), "ready")
	expect(as(otherUser, "dial"), noneAnswers)
	expect(as(otherUser, "attach"), notAdmitted)

	// That also holds after a careless chmod -R 777.
	must(t, os.Chmod(filepath.Join(m.options.Dir, "run"), 0o777))
	for _, name := range sockets {
		must(t, os.Chmod(localsock.Path(m.options.Dir, name), 0o777))
	}
	expect(as(otherUser, "dial"), noneAnswers)
	expect(as(otherUser, "attach"), notAdmitted)

	// A restart narrows the modes again.
	service.kill()
	service = m.runReady(as(serviceUser, "start"))
	m.hasPrivateModes()

	// Files of root would keep the service from starting, so only the owner may be a guest.
	service.stop()
	m.refuses(kvhost.Attach, fs.ErrPermission, "belongs to user 61001")
	expect(as(serviceUser, "attach"), "ready")
}

// shareWithOtherUsers gives the machine a directory of serviceUser that all users can enter. It
// returns a function that makes the command of a child with a user ID.
func (m *machine) shareWithOtherUsers() (as func(uid uint32, do string) *exec.Cmd) {
	top, err := os.MkdirTemp("", "attach") // the directories of a test admit only its user
	must(m.T, err)
	m.Cleanup(func() { must(m.T, os.RemoveAll(top)) })
	m.options.Dir = filepath.Join(top, "data")
	must(m.T, os.Mkdir(m.options.Dir, 0o755))
	must(m.T, os.Chown(m.options.Dir, serviceUser, serviceUser))
	self, err := os.Executable()
	must(m.T, err)
	content, err := os.ReadFile(self)
	must(m.T, err)
	program := filepath.Join(top, "program")
	must(m.T, os.WriteFile(program, content, 0o755))
	for _, path := range []string{top, m.options.Dir, program} { // whatever the umask is
		must(m.T, os.Chmod(path, 0o755))
	}
	return func(uid uint32, do string) *exec.Cmd {
		cmd := m.command(do)
		cmd.Path, cmd.Dir = program, top
		// All share one group, which must not be enough.
		cmd.SysProcAttr = &syscall.SysProcAttr{
			Credential: &syscall.Credential{Uid: uid, Gid: serviceUser},
		}
		return cmd
	}
}

func (m *machine) hasPrivateModes() {
	m.Helper()
	for path, want := range map[string]fs.FileMode{
		filepath.Join(m.options.Dir, "run"):            0o700,
		localsock.Path(m.options.Dir, localsock.Admin): 0o600,
		localsock.Path(m.options.Dir, localsock.Host):  0o600,
	} {
		info, err := os.Stat(path)
		must(m.T, err)
		if info.Mode().Perm() != want {
			m.Errorf("%s has the mode %v, want %v", path, info.Mode().Perm(), want)
		}
	}
}

// checkModesAsOwner takes the owner's own rights away, which leaves those of any other user.
func (m *machine) checkModesAsOwner() {
	m.start()
	m.hasPrivateModes()
	m.listensIn(m.options.Dir, true)
	folder := filepath.Join(m.options.Dir, "run")
	must(m.T, os.Chmod(folder, 0))
	defer func() { must(m.T, os.Chmod(folder, 0o700)) }()
	for _, name := range sockets {
		if err := localsock.Probe(m.Context(), m.options.Dir, name); !errors.Is(err, fs.ErrPermission) {
			m.Errorf("%s: %v, want a refusal", name, err)
		}
	}
	m.refuses(kvhost.Attach, fs.ErrPermission, "only the user of the service and root")
}
