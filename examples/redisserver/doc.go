// Redisserver is a server with the protocol of Redis and Redis Cluster that embeds one node of the
// library: existing clients, redis-cli and redis-benchmark drive it. README.md beside this file
// tells how to start one or several.
//
// This package has the flags (main.go, config.go); the node and its parts, opened and closed in
// order (server.go, voters.go); connections and the table of commands (client.go, table.go); the
// commands by kind (strings.go, set.go, counters.go, expire.go, keys.go, scan.go, cluster*.go,
// replication.go, info*.go, …); and transactions (multi*.go, draft.go, cell.go).
//
// The packages in internal know no command: resp is the protocol, peers knows the other servers,
// glob matches patterns, and tui draws the cluster for "redisserver status".
//
// # Commands
//
// PING, ECHO, SELECT 0, QUIT, HELLO, AUTH, CLIENT (ID, SETNAME, GETNAME, SETINFO, INFO, LIST),
// COMMAND (COUNT, LIST, DOCS, INFO, GETKEYS); GET, SET (EX, PX, EXAT, PXAT, NX, XX, GET, KEEPTTL),
// SETEX, PSETEX, SETNX, GETSET, GETDEL, GETEX, MGET, MSET, MSETNX, STRLEN, APPEND, GETRANGE,
// SETRANGE, INCR, DECR, INCRBY, DECRBY, INCRBYFLOAT; DEL, UNLINK, EXISTS, TOUCH, TYPE, RENAME,
// RENAMENX, COPY, EXPIRE, PEXPIRE, EXPIREAT, PEXPIREAT, TTL, PTTL, EXPIRETIME, PEXPIRETIME,
// PERSIST, KEYS, SCAN, RANDOMKEY, DBSIZE, FLUSHALL, FLUSHDB; MULTI, EXEC, DISCARD, WATCH, UNWATCH;
// INFO, TIME, CONFIG (GET, RESETSTAT), BGSAVE, LASTSAVE; WAIT, ROLE, REPLICAOF, SLAVEOF, FAILOVER,
// READONLY, READWRITE, ASKING; and CLUSTER INFO, MYID, NODES, SLOTS, SHARDS, KEYSLOT,
// COUNTKEYSINSLOT, GETKEYSINSLOT, ADDSLOTS, ADDSLOTSRANGE, DELSLOTS, DELSLOTSRANGE, MEET, FORGET,
// REPLICATE, REPLICAS, SLAVES, FAILOVER, RESET, BUMPEPOCH, COUNT-FAILURE-REPORTS. From Valkey 9.0
// there are CLUSTER MIGRATESLOTS, GETSLOTMIGRATIONS and CANCELSLOTMIGRATIONS.
//
// Replies and errors are those of Redis 7.0, byte for byte. The folder testdata holds the answers
// of redis-server, and a test compares both. Values are stored as they are, so a program with a
// node in the same cluster shares keys, counters and expiries with the server's clients.
//
// # Intended differences from Redis
//
//   - OK of a write: Every replica in sync has it. An automatic or ordered failover loses nothing.
//     (In Redis: The primary has it.)
//   - UNCONFIRMED …: An error: it is not known whether the command was carried out, for instance
//     because the primary lost its lease while it waited.
//   - node IDs: 40 digits that follow from -id. Commands also accept the value of -id, and CLUSTER
//     NODES shows it as node=…. (In Redis: 40 random hexadecimal digits.)
//   - CLUSTER MEET: OK if the node is in the cluster. Otherwise the error says how to start it. (In
//     Redis: Introduces two nodes.)
//   - CLUSTER FORGET: Once, for all nodes. Refused while the node lives. A voter no longer votes.
//     (In Redis: Each node forgets for itself, and gossip undoes it after a minute.)
//   - CLUSTER ADDSLOTS, DELSLOTS: Decided for all nodes. Send DELSLOTS to the node that serves the
//     slot. (In Redis: Change the table of this node.)
//   - CLUSTER REPLICATE id [SYNC|ASYNC]: ASYNC, the default as in Redis: OK once it is decided.
//     SYNC: OK once the node is in sync, or an error that says why it is not. (In Redis: OK,
//     whatever follows.)
//   - CLUSTER FAILOVER: OK when this replica leads, or an error. A primary that answers hands over,
//     so no client's write fails. (In Redis: OK, then it begins.)
//   - CLUSTER FAILOVER FORCE continues with the data of this replica, once the old lease is over.
//     TAKEOVER does so at once, if you are sure that the old primary is dead. Only these two may
//     lose acknowledged writes.
//   - FAILOVER: Answers when another node leads. FORCE is not available: order that at the replica.
//     (In Redis: Starts in the background.)
//   - REPLICAOF host port: Like CLUSTER REPLICATE, with the address for clients. NO ONE leaves the
//     group and keeps the data, without slots. (In Redis: Not in a cluster.)
//   - CLUSTER RESET: SOFT leaves the group and keeps the data. HARD drops the data. A primary with
//     keys refuses both, as in Redis. (In Redis: Empties a replica.)
//   - CLUSTER BUMPEPOCH: Always STILL. (In Redis: May raise the epoch.)
//   - BGSAVE: A backup of the group in dump.backup below -dir, for kv.Restore and kvctl verify. (In
//     Redis: An RDB file.)
//   - READONLY: It answers if its data is at most -stale-reads old. Otherwise MASTERDOWN, or
//     LOADING during its first sync. (In Redis: A replica answers, however old its data is.)
//   - FLUSHALL: Slot by slot. Keys that are written in the meantime may stay. Refused by a node
//     that serves no slots and has kept data. (In Redis: One step.)
//   - WAIT n 0, CLUSTER REPLICATE … SYNC: They end when the client disconnects, as in Redis,
//     unless it has sent more commands after them.
//   - MGET or EXISTS of more than 8192 keys or 64 MiB: Each value was there at some moment of the
//     command. (In Redis: One moment.)
//   - SCAN: The cursor is a slot, and a key that the server remembers (the last 4096). A forgotten
//     cursor starts its slot again. (In Redis: The cursor is a place in a table.)
//   - keys, values, batches: Keys of 1 byte to 32 KiB, values up to 64 MiB, MSET of at most 8192
//     keys and 64 MiB. DEL of more than 4096 keys is not one step. (In Redis: Any key up to 512
//     MiB.)
//   - expires= and avg_ttl= of INFO: Exact up to 10,000 keys. Above that, estimated every 10 s from
//     the 10,000 keys in the lowest slots; large hash tags skew it. (In Redis: A count and an
//     estimate.)
//   - INFO commandstats, buffers in CLIENT LIST: Empty, and 0. (In Redis: Measured.)
//   - COMMAND DOCS without names: An error. (In Redis: All commands.)
//   - RANDOMKEY: One of the 16 keys that follow a random slot. (In Redis: Any key.)
//   - expiries: At most some 292 years from now, for EXPIRE and EX. (In Redis: Far in the future.)
//   - SELECT, CONFIG SET, scripts, Pub/Sub, other types: Not available: one database of strings,
//     and settings are flags. (In Redis: Available.)
//
// # Transactions
//
// EXEC runs the commands on a private copy of their keys. One batch then writes the result, on
// condition that all keys that were read are unchanged. If another writer came first, the server
// runs the commands again, while its other clients wait with their writes to these keys. Programs
// on other nodes do not wait, and can hold a transaction up until -timeout. A transaction is atomic
// and isolated, also against those programs, and through a failover. In a cluster its keys must be
// in one slot.
//
// If EXEC answers with an array, all of it has happened. As in Redis, an error of one command does
// not stop the others. After UNCONFIRMED or a broken connection, all or nothing has happened. After
// null or any other error, nothing has.
//
// Unlike in Redis:
//
//   - A transaction must fit into a batch: 8192 operations and 64 MiB. A key counts once each if it
//     is read, written or watched. redis-py makes every pipeline a transaction, so load bulk data
//     with pipeline(transaction=False).
//   - The queue holds 65,536 commands and 64 MiB. Values and replies may take 128 MiB each. A
//     connection watches at most 4096 keys.
//   - These commands are refused after MULTI, and EXEC then runs nothing: KEYS, SCAN, DBSIZE,
//     RANDOMKEY, FLUSHALL, FLUSHDB, HELLO, WAIT, CLUSTER, FAILOVER and REPLICAOF. Other commands
//     without keys, such as INFO, run after the batch.
//   - WATCH needs a primary that takes writes. If it fails with an error other than MOVED, the next
//     EXEC runs nothing, unless UNWATCH or DISCARD comes first. It answers null if other keys are
//     watched, and otherwise EXECABORT.
//   - WATCH of an absent key notices by the tombstone that the key came and went. It misses that if
//     the node has dropped the tombstone (TombstoneBytes), or if the key comes during EXEC itself
//     and goes by expiry, FLUSHALL or a program. The key is absent when the transaction happens, in
//     any case.
//
// # Moving slots
//
// MIGRATESLOTS makes the target a replica, and Node.Split then makes it a group of its own. It
// differs from Valkey in this:
//
//   - Slots: Whole blocks of 64: 0-63, 64-127 and so on. The source keeps some slots.
//   - Target: An empty server in no group, or a replica in sync of the source. Groups do not merge.
//   - Space: The target copies all keys of the source, and drops the others later.
//   - Copies: The target is alone in its group. Give it replicas with CLUSTER REPLICATE. With
//     -min-in-sync above 1 the command is refused.
//   - Jobs: They run one after the other, and end as success, cancelled, or failed with a message.
//     Source and target list the last 1000, in memory. last_ack_time equals last_update_time.
//   - A source that dies: The job fails. The target may stay a replica, or have the slots: CLUSTER
//     SHARDS tells.
//
// # Tools that do not work
//
//   - redis-cli --cluster create, add-node: A server joins when it starts. Instead: -join, CLUSTER
//     ADDSLOTSRANGE, CLUSTER REPLICATE.
//   - --cluster reshard, rebalance, import: No SETSLOT, MIGRATE or RESTORE. Instead: Moving slots;
//     --pipe to import.
//   - --cluster del-node: A live node cannot be forgotten. Instead: Stop it, then CLUSTER FORGET.
//   - --cluster set-timeout: No CONFIG SET. Instead: -lease.
//   - --rdb, --functions-rdb, --replica, --cluster backup, redis-check-rdb: No SYNC, and no RDB
//     files. Instead: kvctl backup, kvctl verify.
//   - --memkeys, --hotkeys: No MEMORY or OBJECT. Instead: --bigkeys.
//   - --eval; PHP's redis.session.locking_enabled, which cannot release its lock: No scripts.
//     Instead: Transactions.
//   - MONITOR, SLOWLOG, SHUTDOWN: Not there. Instead: /metrics; SIGTERM.
//   - redis-benchmark without -t: It stops at LPUSH. Instead: -t ping,set,get,incr,mset.
//
// Sentinel needs Pub/Sub, which is not there either. Use -auto-failover.
//
// # Starting and stopping
//
// -listen is the address for clients. -peer is the address for other nodes. By default it has the
// port for clients plus 10000, as in Redis. A server that listens on all addresses (0.0.0.0) needs
// -announce and -announce-peer: the addresses that clients and other nodes are told. Flags take
// IPv6 in brackets: -listen '[::1]:7001'. Unless their addresses are on loopback, all servers of a
// cluster need the same HESSONITE_SECRET, or TLS.
//
// With -dir, everything is on disk. Servers that were killed, one or all, come back with the same
// command, even at another address. If no server of -join answers, they try the voters of their
// last run.
//
// The first server creates the cluster (-bootstrap), the others join it (-join).
//
//   - Give the first server -join too, with the other voters. Then its command is safe at every
//     start, in any order, even after its disk was lost. It bootstraps only if a majority of the
//     voters, itself included, runs and has never heard of a cluster. It waits until it knows.
//   - With -bootstrap alone it cannot ask anybody, and creates a new cluster each time it finds an
//     empty directory. The same holds for a server in memory: start it again with -join.
//   - A server with -dir that has served one cluster joins no other. It says so, and waits for its
//     own voters. The file cluster.id in its -dir names the cluster. Remove that file to let the
//     server join another one.
//
// A voter that CLUSTER FORGET has removed, or whose disk was lost, does not vote again. Its log
// says so, and it serves as a node without a vote. To get another voter, start a server with
// another -id and an empty -dir.
//
// On SIGTERM the server ends without errors for its clients. Allow half a minute before SIGKILL.
//
//  1. /readyz returns 503 from now on.
//  2. A primary hands over to a replica in sync, and answers in the meantime.
//  3. Clients are sent to the primary by MOVED, also those that read from replicas. This ends when
//     all active clients know, or after 5 s.
//  4. Each connection is closed when it is idle.
//
// # Status
//
// redisserver status needs only a port for clients. It shows the problems that kvctl status shows,
// which CLUSTER REPORT returns as JSON. With -once, or into a pipe, it exits with 0 for OK and
// WARN, and with 1 for FAIL or if no server answers.
//
// Commands by kvctl and by CLUSTER can be mixed. Unlike CLUSTER FORGET, "kvctl forget" leaves the
// vote to "kvctl voters remove".
package main
