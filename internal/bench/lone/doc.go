// Package lone runs the same work on a lone host and on SQLite, in this process.
//
// The records have about 250 bytes of JSON, ten tenants and two indexes. Every row has a fixed
// number of operations, so both stores end with the same records, and must give the same answers.
//
//   - The host has a directory and default options, so it flushes every commit.
//   - SQLite has a write-ahead log with synchronous=FULL, prepared statements, 64 MiB of cache, and
//     one connection. It loads in one transaction. Its time includes database/sql and cgo, which
//     are most of a get. Its driver needs a C compiler, and the build tag sqlite.
//   - An update reads a record that is not cached, changes it, and commits. Writers never meet.
//   - After a restart, the store's own caches are empty. Its files are in the system's cache.
//   - The new index comes with a start, as it does in a new release. Its row includes that start.
//   - The bytes on disk include the host's journal, whose size does not depend on the table.
//   - The host checks its files 10 s after a start, and a new build its records after 30 s. The
//     updates and warm reads wait for both, which may still fall into the other rows.
package lone
