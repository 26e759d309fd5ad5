// Package kvctl is the operator's tool. It is apart from cmd/kvctl so that a program in another
// module can have the same commands, with dependencies that the root lacks.
//
// This package finds the command of a command line, and owns help and completion. The commands
// themselves are in the packages below it. Each of these imports only those further down:
//
//	load      import and rewind: entries from elsewhere, into the running cluster
//	sqlcmd    sql
//	jobs      queues and their jobs
//	data      keys, records and tables; export
//	backup    backups, archives, and the directories of stopped hosts
//	cluster   the status, and orders to hosts, nodes and voters
//	client    requests to the admin handlers
//	console   what a command is; its input, output, questions and exit status
//
// The packages source, sheet, offline and scratch read and write formats, and know no command. Nor
// does sqlengine, which runs SQL on SQLite.
//
// # Adding a command
//
// Write a function that returns a [console.Command] in the package of its subject, and list it in
// sections, in commands.go. Parsing, help and completion follow from that. QueuesCommand in
// jobs/queues.go is a short example. If a host must do something new for it, the request goes
// into internal/admin, and its handler into kvhttp/internal/adminapi.
//
// The tests of all commands are in this package, and share one binary. They run whole command
// lines against a cluster in virtual time: see desk_test.go.
package kvctl
