// Package presence tells the processes on one machine who else uses a host's directory. It relies
// on flock, so the kernel ends the presence of a process that is killed.
//
// A guest is a maintenance command or a kvctl that has opened the files of a stopped host. It holds
// a shared lock on the directory itself. A service holds the exclusive lock while it opens the
// store. So a service can tell a guest, for which it waits, from a second instance, which the
// store's own lock refuses.
//
// An attached process reaches a running host through its socket. It locks a file with its node's ID
// beside the sockets. So the host knows whether that program still runs, even after a restart of
// its own, and need not wait until the program has been silent for a minute.
package presence
