// Package localsock has the Unix sockets in a host's directory. Through them, kvctl and maintenance
// commands on the same machine reach the running host without a port or a token.
//
// The sockets are in the folder "run", which has mode 0700. So only the user of the host and root
// can connect. On Linux, both ends also ask the kernel who the other end is, because a recursive
// chmod or a container runtime may widen the modes while the host runs.
//
// Only the process that holds the directory's lock may listen, and it must close its listeners
// before it unlocks. Otherwise a second instance would remove the sockets of the first.
//
// Windows ignores the mode of the folder, so it gets no sockets.
package localsock
