// Package tablesim checks kvtable and kvqueue on whole clusters, under seeded faults in virtual
// time. It has only tests.
//
// Old and new programs write one table side by side, while the new ones build, drop and rebuild
// their indexes. Each transaction also writes a plain key, which is the model of its record. Every
// query must agree with those keys, also with In, Where and Skip, and so must every sum. No unique
// key may be taken twice. The tables of odd seeds are partitioned. In a second table, Load,
// DeleteAll and Check run beside the writers.
//
// That holds in every run of a function, also in one that reads its host's copy and then fails. No
// function may see a row whose transaction does not commit.
//
// A producer puts jobs with and without lanes, cancels them, and pauses the queue. Consumers on all
// nodes fail, panic, snooze, stall and stop. No lane may have more running jobs than PerLane. In
// the end the queue must drain. Each job is then either cancelled, or what it has written with Done
// is there exactly once. No period has completed twice.
//
// TestRollingRestarts kills and restarts each host in turn, under long jobs. No due job may wait
// for longer than a lease and a few seconds while a worker is free and its lane has room.
//
// TestDeployments and TestTenantsStayApart have no faults. They make random deployments of changed
// types, and random calls that name one tenant.
//
// TestReferencesAndNumbers lets writers race for references and numbers, and kills primaries.
//
// The faults are kills, cut links, splits and cancelled callers. Seeds from 2,000,000 on run on
// package kvhost, with the faults of rig.Fleet. In a third of those, one wall clock jumps. In this
// directory:
//
//	go test -tags=heavy                                            a few seeds of both kinds
//	go test -tags=heavy -first 1 -seeds 3000 -cpu 1 -timeout 0 -v  many
//	go test -tags=heavy -seed 17 -count 20                         one of them
//
// A seed fixes what everybody draws, but not how goroutines take turns. So repeat a failed seed.
package tablesim
