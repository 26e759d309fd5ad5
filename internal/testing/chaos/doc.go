// Package chaos runs a cluster of real processes, on real disks and sockets, and disturbs it:
// processes are killed with SIGKILL, and stopped with SIGSTOP for longer than a lease; the links
// between them, which lead through proxies, are cut, go silent in one direction, or become slow or
// narrow; and operators hand over, restart, assign, release and forget at bad moments. All the
// while clients work on every node, and note what they were answered.
//
// Three things are held against those notes. The histories of registers are linearizable
// (porcupine, with unknown outcomes kept as such). What was acknowledged is there in the end, what
// was refused is not, and transfers between accounts happened as a whole, once: the sum is kept.
// And no two processes say at a time that they serve.
//
// TestHostRounds does to a program on kvhost what a deployment does, with no operator: restarts,
// new addresses, an empty disk. It runs on Linux, where all of 127.0.0.0/8 is at hand.
// TestHostsGrow takes such a cluster from three hosts to five and back, and kills hosts meanwhile.
// TestBusyService keeps the processors of such hosts busy. TestSickDisk freezes or fills the file
// system of one. TestPowerLoss shuts that of a single node down without a flush, and
// TestSuddenlyFull fills it in the middle of a write. These three need the right to mount a loop
// device, and otherwise only log why they cannot.
//
// The processes are this package's own test binary. Everything that is drawn at random comes from
// one seed, which is printed; what the processes' schedulers make of it is not repeated by it.
// Where there is no SIGSTOP (Windows) there are no tests.
//
//	go test ./...                                    each test, small; -tags=medium for more
//	go test -tags=long ./...                         60 seconds of faults, each kind of round
//	go test -run TestFaults -duration 10m -seed 7    longer, and with that seed
//	go test -run TestDiskFaults -diskfaults 1000     system calls on files fail, a thousand times
//	go test -run TestFailoverTime -failovers 50      how long a failover takes
//	go test -run TestHostRounds -rounds 100 -v       a hundred rounds; add -timeout 1h
//	go test -run TestHostStartTime -starts 10 -v     how soon a new cluster serves
//	go test -run TestHostsGrow -kills 0 -v           what growth costs; add -entries, -clients
//	go test -run TestHostsGrow -kills 100 -v         how soon copies are back; add -timeout 3h
//	go test -run TestBusyService -busy 1m -v         each kind of load; add -timeout 30m
//	go test -run TestSaturated -saturate 10m -v      load must cause no failover; add -timeout 20m
//	go test -run TestOverload -overload 30s -v       four times the capacity, with little memory
//	go test -run TestDamagedHosts -damages 200 -v    a file of one host is damaged; add -timeout 2h
//	go test -run TestPowerLoss -outages 90 -v        as many losses of power
//	go test -run TestSickDisk -sick 1m -v            each kind of sick disk; add -timeout 30m
//	go test -run TestRequestsOutlast -outlast 20 -v  how long requests wait; add -timeout 3h
//	go test -run '^$' -bench Spread -benchtime 10s   writes per second with and without Spread
package chaos
