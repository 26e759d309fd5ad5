// Package compat gives tests what earlier releases have left on a disk: the directories of three
// hosts whose group has split, once closed and once killed, and a backup set of kvctl. From
// 97ee58f1 on there is an archive too, and the killed hosts have left transactions open. 557936d6
// adds a table, jobs, an export, an encrypted archive and backup set, and standalone nodes with
// journals, with and without encryption. 28c69b64 adds a partitioned table with sums, lanes, a
// coalesced job and a cron job. 5349075d adds a MultiSum, kept jobs, keys and schedules within
// lanes, sessions, and time marks. 80734032 adds a reference, a sequence, a search, the types of a
// table and of a queue, and hosts that run alone. Its cluster has data from both sides of the rise
// to level 9. In 80734032-unraised it has stayed at level 8. 3797848a adds rosters, accepted
// declarations, records that expire, a periodic job, migrations that are done, half done and
// waiting, and two searches: one has moved to the new rules for words, and the other was killed
// while it moved. In 3797848a-unraised the cluster has stayed at level 9. 5c345e8c adds an archive
// whose first cuts have expired, and what some deployments and a rollback leave: deployments.go and
// schedules.go list that. Its lone hosts have the same. In 5c345e8c-unraised the level is 10.
//
// Each folder in testdata is from one release: 532478a is v0.2, and the commits above are v0.3 to
// v0.9. The script generate there adds the next ones. The tests that open the data are here, in
// kvhost, in internal/kvctl and in internal/storage/badger.
package compat
