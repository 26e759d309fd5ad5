package localsock

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
)

// Folder is the name of the folder that holds the sockets.
const Folder = "run"

// Name is the file name of a socket.
type Name string

// The sockets of a host.
const (
	Admin Name = "admin.sock" // the admin API, for kvctl
	Host  Name = "host.sock"  // the transport of a lone host, for client hosts
)

// Supported reports whether hosts have sockets on this operating system.
const Supported = runtime.GOOS != "windows"

// maxPath is the longest path of a socket that all systems accept.
const maxPath = 103

// ErrNobodyListens means that a socket is missing, or was left by a process that has ended.
var ErrNobodyListens = errors.New("no host listens there")

// Link is the private part of transport.TCPOptions. With a Dir, the transport's connections go
// through the socket Host of that directory, and not over TCP.
type Link struct{ Dir string }

// Path returns the path of a socket in a host's directory.
func Path(dir string, name Name) string { return filepath.Join(dir, Folder, string(name)) }

// withAddress calls use with an address of the socket. The kernel limits the length of an address,
// so on Linux a long path goes through a descriptor of the folder.
func withAddress(dir string, name Name, use func(address string) error) error {
	path := Path(dir, name)
	// Package net takes a leading @ for an abstract socket, which every user can reach.
	isPlain := len(path) <= maxPath && path[0] != '@'
	if isPlain || runtime.GOOS != "linux" {
		return use(path)
	}
	folder, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer folder.Close()
	return use(fmt.Sprintf("/proc/self/fd/%d/%s", folder.Fd(), name))
}

// Dial connects to a socket in a host's directory. Its error matches ErrNobodyListens if no host
// runs there with that socket, and fs.ErrPermission if this user is not admitted.
func Dial(ctx context.Context, dir string, name Name) (net.Conn, error) {
	if !Supported {
		return nil, ErrNobodyListens
	}
	var conn net.Conn
	err := withAddress(dir, name, func(address string) (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "unix", address)
		return err
	})
	switch {
	case errors.Is(err, fs.ErrPermission):
		return nil, notAdmitted(dir)
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ECONNREFUSED),
		errors.Is(err, syscall.ENOTDIR), errors.Is(err, syscall.ENOTSOCK),
		errors.Is(err, syscall.EINVAL): // the path is too long, so no host could listen either
		return nil, ErrNobodyListens
	case err != nil:
		return nil, err
	}
	// The host decides whom it admits. This check only gives the refusal a clear message.
	host, err := processAt(conn)
	if err == nil && !admits(host.user, os.Geteuid()) {
		_ = conn.Close() // nothing was sent
		return nil, notAdmitted(dir)
	}
	return conn, nil
}

// Probe returns nil if a host listens at a socket, and otherwise the error of Dial.
func Probe(ctx context.Context, dir string, name Name) error {
	conn, err := Dial(ctx, dir, name)
	if err != nil {
		return err
	}
	return conn.Close()
}

func notAdmitted(dir string) error {
	return fmt.Errorf("%w: only the user of the service and root may reach the host in %s",
		fs.ErrPermission, dir)
}

// admits reports whether a host that runs as one user ID admits a caller with another.
func admits(host, caller int) bool { return caller == host || caller == 0 }

// Listener is a socket in a host's directory. It accepts only the host's user and root.
type Listener struct {
	socket *net.UnixListener
	dir    *os.Root // still names the directory if the process changes its working directory
	path   string   // of the socket, within dir
	file   fs.FileInfo

	closing  sync.Once
	closeErr error
}

// Listen opens a socket in a host's directory. It replaces one that a killed process has left, so
// the caller must hold the directory's lock.
func Listen(dir string, name Name) (*Listener, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	l := &Listener{dir: root, path: Path("", name)}
	if err := l.makeRoom(); err != nil {
		return nil, errors.Join(err, root.Close())
	}
	err = withAddress(dir, name, func(address string) (err error) {
		l.socket, err = net.ListenUnix("unix", &net.UnixAddr{Name: address})
		return err
	})
	if err != nil {
		_ = root.Remove(Folder) // this fails unless the folder is empty
		return nil, errors.Join(err, root.Close())
	}
	// The address may go through a descriptor whose number means something else by the time of Close.
	l.socket.SetUnlinkOnClose(false)
	l.file, err = root.Lstat(l.path)
	if err == nil {
		err = root.Chmod(l.path, 0o600)
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// makeRoom leaves a folder that only its owner can enter, without a file at the socket's path.
func (l *Listener) makeRoom() error {
	err := l.dir.Mkdir(Folder, 0o700)
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	folder, err := l.dir.Lstat(Folder)
	if err != nil {
		return err
	}
	if !folder.IsDir() {
		return fmt.Errorf("%s is no folder", filepath.Join(l.dir.Name(), Folder))
	}
	if err := l.dir.Chmod(Folder, 0o700); err != nil {
		return err
	}
	err = l.dir.Remove(l.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Accept implements net.Listener. It closes the connections of other users.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		conn, err := l.socket.AcceptUnix()
		if err != nil {
			return nil, err
		}
		caller, err := processAt(conn)
		if errors.Is(err, errors.ErrUnsupported) { // the mode of the folder has decided
			return conn, nil
		}
		if err == nil && admits(os.Geteuid(), caller.user) {
			return callerConn{conn, caller}, nil
		}
		_ = conn.Close() // nothing was read or sent
	}
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return l.socket.Addr() }

// Close implements net.Listener. It removes the socket, and the folder if that is then empty.
func (l *Listener) Close() error {
	l.closing.Do(func() {
		// If the disk has hung, another process may have the directory and this path by now.
		current, err := l.dir.Lstat(l.path)
		if err == nil && os.SameFile(current, l.file) {
			// The next listener replaces a socket that stays behind.
			_ = l.dir.Remove(l.path)
			_ = l.dir.Remove(Folder)
		}
		l.closeErr = errors.Join(l.socket.Close(), l.dir.Close())
	})
	return l.closeErr
}

// process is the other end of a connection. As a net.Addr, it names the caller in the host's log.
type process struct{ user, id int }

func (process) Network() string { return "unix" }

func (p process) String() string { return fmt.Sprintf("local user %d, process %d", p.user, p.id) }

// callerConn is a connection whose caller is known.
type callerConn struct {
	*net.UnixConn
	caller process
}

func (c callerConn) RemoteAddr() net.Addr { return c.caller }
