// Package console has what each command of kvctl is made of. A [Command] declares its name, help
// and flags. A [Console] is the world in which it runs: input, output, environment, and the flags
// of a connection. The package also owns the questions to the operator, the exit statuses, and how
// text is made safe and wrapped for a terminal.
//
// It reads the files that flags and arguments name, and never the network. It imports no other
// package of kvctl.
package console
