package localsock

import (
	"errors"
	"net"
	"syscall"
)

// processAt asks the kernel for the other end of a Unix connection.
func processAt(conn net.Conn) (process, error) {
	raw, err := conn.(syscall.Conn).SyscallConn()
	if err != nil {
		return process{}, err
	}
	var peer *syscall.Ucred
	var peerErr error
	err = raw.Control(func(fd uintptr) {
		peer, peerErr = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	})
	if err := errors.Join(err, peerErr); err != nil {
		// The cause is not wrapped: it must never pass for errors.ErrUnsupported, which admits.
		return process{}, errors.New("cannot identify the other end: " + err.Error())
	}
	return process{user: int(peer.Uid), id: int(peer.Pid)}, nil
}
