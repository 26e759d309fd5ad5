// Package stagefile has the two forms in which a sync reaches the disk before it is installed.
//
//   - [Builder] writes the sorted records of a full sync directly into a new database's files.
//   - [Spool] is the staging file of any other sync, which is copied over the base. It holds
//     encoded records, and at its end the [Plan] that says which of them count. In a full sync, it
//     holds what waits for the end of the build.
package stagefile
