package catchup

import "syscall"

// pause is the fault of a process that does not run.
func (c *Cluster) pause(host int, on bool) error {
	signal := syscall.SIGCONT
	if on {
		signal = syscall.SIGSTOP
	}
	return c.processes[host].cmd.Process.Signal(signal)
}
