//go:build pods && linux

package check

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	core "k8s.io/api/core/v1"
)

// pod is one life of a pod. The next has the same name and volume, and another address.
type pod struct {
	name, link string
	addr       netip.Addr
	root, log  string
	cmd        *exec.Cmd
	running    context.Context // ends with the process
	ready      atomic.Bool     // by the readiness probe
	unlisted   atomic.Bool     // gets no new connections, even if it is ready
	ending     atomic.Bool     // was told to end
	lost       atomic.Bool     // has ended without warning
}

// buildImage runs the build commands of the Dockerfile, and returns the directory with the result.
func buildImage(t *testing.T) string {
	image := t.TempDir()
	for line := range strings.Lines(readFile(t, "../Dockerfile")) {
		if command, ok := strings.CutPrefix(line, "RUN "); ok {
			cmd := exec.Command("sh", "-c", strings.ReplaceAll(command, "/out/", `"$0"/`), image)
			cmd.Dir = "../../.."
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", command, err, out)
			}
		}
	}
	return image
}

// run starts the container of spec as process 1 of new namespaces, with the volume of that name.
func (c *cluster) run(name string, spec core.PodSpec) *pod {
	c.started++
	p := &pod{name: name, link: fmt.Sprint("pod", c.started),
		addr: netip.AddrFrom4([4]byte{10, 244, 1, c.started})}
	p.root = filepath.Join(c.dir, p.link)
	p.log = p.root + "-" + name + ".log"
	container, user := spec.Containers[0], spec.SecurityContext
	mount := filepath.Join(p.root, container.VolumeMounts[0].MountPath)
	c.unpack(p.root)
	must(c.t, os.MkdirAll(mount, 0o755))
	must(c.t, os.MkdirAll(filepath.Join(c.volume(name), "lost+found"), 0o700))
	must(c.t, os.Chown(c.volume(name), 0, int(*user.FSGroup)))
	must(c.t, os.Chmod(c.volume(name), 0o775|os.ModeSetgid))
	log, err := os.Create(p.log)
	must(c.t, err)
	defer log.Close()

	args, env := expand(container)
	p.cmd = &exec.Cmd{Path: container.Command[0], Dir: "/", Stdout: log, Stderr: log,
		Args: append(container.Command, args...), Env: append(env, "HOSTNAME="+name)}
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: p.root, Cloneflags: syscall.CLONE_NEWPID,
		Credential: &syscall.Credential{
			Uid: uint32(*user.RunAsUser), Gid: uint32(*user.RunAsGroup),
		}}
	running, ended := context.WithCancel(context.Background())
	p.running = running
	started := make(chan error)
	c.wg.Go(func() {
		runtime.LockOSThread() // for good: the thread ends with this goroutine
		started <- p.start(c.volume(name), mount)
		_ = p.cmd.Wait() // ProcessState tells
		ended()
		<-c.t.Context().Done() // keeps the namespace, so that only the test removes the link
	})
	must(c.t, <-started)
	c.t.Cleanup(func() { p.signal(syscall.SIGKILL) })
	return p
}

// unpack makes a root that the pod's user cannot write. The boot ID is new, as on another node.
func (c *cluster) unpack(root string) {
	must(c.t, os.CopyFS(root, os.DirFS(*image)))
	for name, text := range map[string]string{
		"etc/resolv.conf":                resolvConf,
		"proc/sys/kernel/random/boot_id": readFile(c.t, "/proc/sys/kernel/random/uuid"),
	} {
		must(c.t, os.MkdirAll(filepath.Join(root, filepath.Dir(name)), 0o755))
		must(c.t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o644))
	}
}

// start moves the calling thread into new namespaces, which the process inherits.
func (p *pod) start(volume, mount string) error {
	const namespaces = syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS | syscall.CLONE_NEWNS
	if err := syscall.Unshare(namespaces); err != nil {
		return err
	}
	if err := errors.Join(
		syscall.Sethostname([]byte(p.name)),
		syscall.Mount(volume, mount, "", syscall.MS_BIND, ""),
		ip(fmt.Sprintf("link add eth0 type veth peer name %s netns %d", p.link, os.Getpid()),
			"link set lo up", "link set eth0 up", "addr add "+p.addr.String()+"/32 dev eth0",
			"route add default via "+gateway+" dev eth0 onlink"),
	); err != nil {
		return err
	}
	outside := make(chan error) // other threads are still in the router's namespace
	go func() {
		outside <- ip("link set "+p.link+" up", "route add "+p.addr.String()+" dev "+p.link)
	}()
	if err := <-outside; err != nil {
		return err
	}
	return p.cmd.Start()
}

func (p *pod) signal(s syscall.Signal) {
	p.ending.Store(true)
	_ = p.cmd.Process.Signal(s) // it may have ended
}
